// The shim's entry points, and the functions that compiled code expects from a C library.
    .pushsection .text.shim_image, "ax", @progbits
    .globl shim_image
shim_image:
    .quad {kernel_bytes}

    .org shim_image + {copy}
.Lcopy:
    rep movsb
    xor eax, eax
    ret

    .org shim_image + {copy_fault}
    mov eax, 14                                 // EFAULT
    ret

    // Like a system call, this preserves all registers except rax, rcx and r11, and does not touch the stack.
    .org shim_image + {entry}
    mov r11, rsp
    lea rsp, [rip + shim_image + {stack_top}]
    push r11
    pushfq
    push rcx
    push rax
    push r9
    push r8
    push r10
    push rdx
    push rsi
    push rdi
    xor esi, esi
.Lrun:                                          // rsp: the frame, rsi: the futex word of the woken thread or 0
    cld
    mov rdi, rsp
    sub rsp, 256
    .irp n, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15
    movaps [rsp + 16 * \n], xmm\n
    .endr
    call {run}
    .irp n, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15
    movaps xmm\n, [rsp + 16 * \n]
    .endr
    add rsp, 256
    test rax, rax
    jnz .Lhand_over
    pop rdi
    pop rsi
    pop rdx
    pop r10
    pop r8
    pop r9
    pop rax
    pop rcx
    mov r11, [rsp]
    popfq
    pop rsp
    jmp rcx

    // The next thread may run at once and use the stack. rax: this thread's futex word, rdx: that of the next or 0.
.Lhand_over:
    mov r8, rax
    mov rdi, rdx
    test rdi, rdi
    jz .Lring
    lea rax, [rip + shim_image + {relay}]
    cmp rax, rdi
    jne .Lwake
    mov dword ptr [rip + shim_image + {running}], 0
.Lwake:
    mov dword ptr [rdi], 1
    mov eax, 202                                // futex(word, FUTEX_WAKE, 1)
    mov esi, 1
    mov edx, 1
    syscall
    jmp .Lsleep
.Lring:
    mov dword ptr [rip + shim_image + {running}], 0
    mov eax, 234                                // tgkill(process, thread, DOORBELL)
    mov edi, [rip + shim_image + {supervisor}]
    mov esi, [rip + shim_image + {supervisor} + 4]
    mov edx, {doorbell}
    syscall
.Lsleep:
    xor esi, esi
    xchg esi, [r8]
    test esi, esi
    jnz .Lwoken
    mov eax, 202                                // futex(word, FUTEX_WAIT, 0, NULL)
    mov rdi, r8
    xor edx, edx
    xor r10d, r10d
    syscall
    jmp .Lsleep
.Lwoken:
    mov rsi, r8
    lea rsp, [rip + shim_image + {stack_top} - 80]
    jmp .Lrun

    .globl shim_copy
shim_copy:
    mov rcx, rdx
    jmp .Lcopy

    .globl memmove, memcpy
memmove:
    mov rax, rdi
    sub rax, rsi
    cmp rax, rdx
    jae memcpy
    mov rax, rdi
2:  mov cl, [rsi + rdx - 1]
    mov [rdi + rdx - 1], cl
    dec rdx
    jnz 2b
    ret
memcpy:
    mov rax, rdi
    mov rcx, rdx
    rep movsb
    ret

    .globl memset
memset:
    mov r8, rdi
    mov eax, esi
    mov rcx, rdx
    rep stosb
    mov rax, r8
    ret
    .popsection
