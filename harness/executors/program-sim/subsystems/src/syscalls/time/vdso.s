// A complete ELF image that replaces the kernel's vDSO. Its functions read the kernel's `ClockPage`. Programs
// fall back to system calls for the functions that it lacks, such as getrandom.
    .pushsection .rodata.duress_vdso, "a", @progbits
    .balign 16
    .globl duress_vdso
    .hidden duress_vdso
duress_vdso:
    .byte 0x7f, 0x45, 0x4c, 0x46, 2, 1, 1, 0
    .quad 0
    .short 3, 62                                // ET_DYN, EM_X86_64
    .long 1
    .quad 0, 64, 0                              // entry, program headers, section headers
    .long 0
    .short 64, 56, 2, 64, 0, 0

    .long 1, 5                                  // PT_LOAD, readable and executable
    .quad 0, 0, 0, {size}, {size}, 4096
    .long 2, 4                                  // PT_DYNAMIC, readable
    .quad .Lvdso_dynamic - duress_vdso, .Lvdso_dynamic - duress_vdso, .Lvdso_dynamic - duress_vdso
    .quad .Lvdso_symbols - .Lvdso_dynamic, .Lvdso_symbols - .Lvdso_dynamic, 8

.Lvdso_dynamic:
    .quad 4, .Lvdso_hash - duress_vdso          // DT_HASH
    .quad 5, .Lvdso_strings - duress_vdso       // DT_STRTAB
    .quad 6, .Lvdso_symbols - duress_vdso       // DT_SYMTAB
    .quad 10, .Lvdso_slots - .Lvdso_strings     // DT_STRSZ
    .quad 11, 24                                // DT_SYMENT
    .quad 14, 1                                 // DT_SONAME
    .quad 0x6ffffff0, .Lvdso_versym - duress_vdso
    .quad 0x6ffffffc, .Lvdso_verdef - duress_vdso
    .quad 0x6ffffffd, 2                         // DT_VERDEFNUM
    .quad 0, 0

.Lvdso_symbols:
    .zero 24
    .irp name, clock_gettime, gettimeofday, time, getcpu
    .long .Lvdso_name_\name - .Lvdso_strings
    .short 0x12, 1                              // a global function, defined
    .quad .Lvdso_\name - duress_vdso, 0
    .endr

.Lvdso_hash:
    .long 1, 5, 1, 0, 2, 3, 4, 0                // one bucket that chains all symbols

    // Go requires symbol versions. Each definition has a revision, flags, index and count, then a hash, two offsets
    // and its name. The first one describes the file.
.Lvdso_verdef:
    .short 1, 1, 1, 1
    .long 0x0deebfa1, 20, 28, 1, 0
    .short 1, 0, 2, 1
    .long 0x03ae75f6, 20, 0, .Lvdso_version - .Lvdso_strings, 0
.Lvdso_versym:
    .short 0, 2, 2, 2, 2

.Lvdso_strings:
    .byte 0
    .asciz "linux-vdso.so.1"
.Lvdso_version:
    .asciz "LINUX_2.6"
    .irp name, clock_gettime, gettimeofday, time, getcpu
.Lvdso_name_\name:
    .asciz "__vdso_\name"
    .endr

    // The page's slot for each clock ID. CPU clocks have none.
.Lvdso_slots:
    .byte 0, 1, 255, 255, 3, 0, 1, 2

    // ecx: slot -> rax: seconds, rdx: nanoseconds. Clears the carry flag if the caller must make the system call.
.Lvdso_read:
    movabs r8, {page}
    lea rax, [rsp + 8]                          // the stack pointer of the caller's system call
    cmp rax, qword ptr [r8 + {stack}]
    je 3f
    mov qword ptr [r8 + {stack}], rax
    mov qword ptr [r8 + {repeats}], 0
3:  mov rax, qword ptr [r8 + {repeats}]
    cmp rax, qword ptr [r8 + {max_repeats}]
    jae 2f
    mov rax, qword ptr [r8 + {total}]
    cmp rax, {max_reads}
    jae 2f
    inc qword ptr [r8 + {repeats}]
    inc rax
    mov qword ptr [r8 + {total}], rax
    inc qword ptr [r8 + rcx * 8 + {reads}]
    imul rax, qword ptr [r8 + rcx * 8 + {steps}]
    add rax, qword ptr [r8 + rcx * 8 + {times}]
    xor edx, edx
    mov ecx, 1000000000
    div rcx
    stc
2:  ret

.Lvdso_clock_gettime:
    cmp edi, 7
    ja 2f
    mov ecx, edi
    lea rdx, [rip + .Lvdso_slots]
    movzx ecx, byte ptr [rdx + rcx]
    cmp ecx, 255
    je 2f
    call .Lvdso_read
    jnc 2f
    mov qword ptr [rsi], rax
    mov qword ptr [rsi + 8], rdx
    xor eax, eax
    ret
2:  mov eax, 228
    syscall
    ret

.Lvdso_gettimeofday:
    test rdi, rdi
    jz 2f
    xor ecx, ecx
    call .Lvdso_read
    jnc 2f
    mov qword ptr [rdi], rax
    mov eax, edx
    xor edx, edx
    mov ecx, 1000
    div ecx
    mov qword ptr [rdi + 8], rax
    xor eax, eax
    test rsi, rsi
    jz 3f
    mov qword ptr [rsi], rax
    ret
2:  mov eax, 96
    syscall
3:  ret

.Lvdso_time:
    xor ecx, ecx
    call .Lvdso_read
    jnc 2f
    test rdi, rdi
    jz 3f
    mov qword ptr [rdi], rax
    ret
2:  mov eax, 201
    syscall
3:  ret

.Lvdso_getcpu:
    xor eax, eax
    test rdi, rdi
    jz 2f
    mov dword ptr [rdi], eax
2:  test rsi, rsi
    jz 3f
    mov dword ptr [rsi], eax
3:  ret

    .org duress_vdso + {size}
    .popsection
