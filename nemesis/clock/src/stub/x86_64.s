// Replacements of the vDSO's clock functions on x86-64, System V calling convention. They are
// copied into another process: position-independent, no symbols but these, and everything they
// read lies in the page that follows (see data.rs; offsets must agree with it).
//
// Each gets the true time from the kernel, counts the read, and returns
//     value + d + (d * rate >> 32) [+ strobe_offset in odd periods],   d = true - base.
// The system call carries `COOKIE` (stub.rs) as an unused fourth argument, which exempts it from
// the seccomp filter of a supervised host.
    .pushsection .text.duress_stub, "ax", @progbits
    .balign 16
    .globl duress_stub_start
    .hidden duress_stub_start
duress_stub_start:
    .ascii "duressSK"

    // int clock_gettime(clockid_t edi, struct timespec *rsi)
    .balign 16
    .globl duress_stub_clock_gettime
    .hidden duress_stub_clock_gettime
duress_stub_clock_gettime:
    mov eax, 228
    mov r10d, 0x64757273
    syscall
    xor r10d, r10d
    test eax, eax
    jnz 2f
    cmp edi, 7
    ja 2f
    mov ecx, edi
    lea rdx, [rip + 7f]
    movzx ecx, byte ptr [rdx + rcx]
    cmp ecx, 3
    jae 2f
    imul rax, qword ptr [rsi], 1000000000
    add rax, qword ptr [rsi + 8]
    call 8f
    mov r9d, 1000000000
    cqo
    idiv r9
    mov qword ptr [rsi], rax
    mov qword ptr [rsi + 8], rdx
    xor eax, eax
2:  ret
    // Maps a clock id to one of the three skewed clocks, or to 255.
7:  .byte 0, 1, 255, 255, 255, 0, 1, 2

    // int gettimeofday(struct timeval *rdi, struct timezone *rsi)
    .balign 16
    .globl duress_stub_gettimeofday
    .hidden duress_stub_gettimeofday
duress_stub_gettimeofday:
    mov eax, 96
    mov r10d, 0x64757273
    syscall
    xor r10d, r10d
    test eax, eax
    jnz 2f
    test rdi, rdi
    jz 2f
    imul rax, qword ptr [rdi], 1000000000
    imul rdx, qword ptr [rdi + 8], 1000
    add rax, rdx
    xor ecx, ecx
    call 8f
    mov r9d, 1000000000
    cqo
    idiv r9
    mov qword ptr [rdi], rax
    mov rax, rdx
    mov r9d, 1000
    cqo
    idiv r9
    mov qword ptr [rdi + 8], rax
    xor eax, eax
2:  ret

    // time_t time(time_t *rdi)
    .balign 16
    .globl duress_stub_time
    .hidden duress_stub_time
duress_stub_time:
    push rdi
    sub rsp, 16
    xor edi, edi
    mov rsi, rsp
    mov eax, 228
    mov r10d, 0x64757273
    syscall
    xor r10d, r10d
    imul rax, qword ptr [rsp], 1000000000
    add rax, qword ptr [rsp + 8]
    xor ecx, ecx
    call 8f
    mov r9d, 1000000000
    cqo
    idiv r9
    add rsp, 16
    pop rdi
    test rdi, rdi
    jz 2f
    mov qword ptr [rdi], rax
2:  ret

    // rax: true time in ns, ecx: clock index -> rax: the skewed time.
    // Clobbers rcx, rdx, r8 to r11.
    .balign 16
8:  lea r8, [rip + duress_stub_start + 4096]
    lock inc qword ptr [r8 + rcx * 8 + 32]
    // The offset of the active block is zero while a supervisor publishes new settings.
4:  mov r9, qword ptr [r8 + 24]
    test r9, r9
    jz 4b
    add r8, r9
    shl ecx, 6
    add r8, rcx
    cmp qword ptr [r8 + 40], 0
    je 3f
    sub rax, qword ptr [r8]
    jns 1f
    // The setting is newer than the true time just read. A monotonic clock must not return
    // less than its value when the setting took effect.
    test ecx, ecx
    jz 1f
    xor eax, eax
1:  mov r9, rax
    imul qword ptr [r8 + 16]
    shrd rax, rdx, 32
    add rax, r9
    add rax, qword ptr [r8 + 8]
    mov r10, qword ptr [r8 + 24]
    test r10, r10
    jz 2f
    mov r11, rax
    mov rax, r9
    cqo
    idiv r10
    mov rcx, rax
    mov rax, r11
    test cl, 1
    jz 2f
    add rax, qword ptr [r8 + 32]
2:  test rax, rax
    jns 3f
    xor eax, eax
3:  ret

    .globl duress_stub_end
    .hidden duress_stub_end
duress_stub_end:
    .popsection
