// The functions that replace those of the vDSO while a clock is wrong: x86-64, position-independent, in Intel syntax.
//
// Each reads the true time with a real system call and adds the error of the clock. The error is a function of the time alone,
// as in `rashomon_core::WallClock`, so every process of a machine computes the same one and nothing needs to be refreshed.
// They follow the C calling convention, and need less than 100 bytes of stack.

    .pushsection .rodata.rashomon_vdso, "a"
    .balign 16
    .globl rashomon_vdso_begin, rashomon_vdso_clock_gettime, rashomon_vdso_gettimeofday, rashomon_vdso_time
    .globl rashomon_vdso_parameters, rashomon_vdso_end
rashomon_vdso_begin:

// int clock_gettime(clockid_t rdi, struct timespec *rsi)
rashomon_vdso_clock_gettime:
    test    edi, edi                        // CLOCK_REALTIME
    jz      2f
    cmp     edi, 5                          // CLOCK_REALTIME_COARSE
    je      2f
    xor     edx, edx                        // Any other clock stays true.
    mov     eax, 228
    syscall
    ret
2:  mov     edx, dword ptr [rip + .Lmark]
    mov     eax, 228
    syscall
    test    eax, eax
    jnz     3f                              // The caller gets the error of the kernel.
    imul    rax, qword ptr [rsi], 1000000000
    add     rax, qword ptr [rsi + 8]
    call    .Lshift
    call    .Lsplit
    mov     qword ptr [rsi], rax
    mov     qword ptr [rsi + 8], rdx
    xor     eax, eax
3:  ret

// int gettimeofday(struct timeval *rdi, struct timezone *rsi)
rashomon_vdso_gettimeofday:
    test    rdi, rdi
    jz      2f
    call    .Lnow
    call    .Lsplit
    mov     qword ptr [rdi], rax
    mov     eax, edx
    xor     edx, edx
    mov     ecx, 1000
    div     ecx
    mov     qword ptr [rdi + 8], rax
2:  xor     eax, eax
    test    rsi, rsi
    jz      3f
    xor     edi, edi                        // Only the time zone is left to fill in.
    mov     eax, 96
    syscall
3:  ret

// time_t time(time_t *rdi)
rashomon_vdso_time:
    call    .Lnow
    call    .Lsplit
    test    rdi, rdi
    jz      2f
    mov     qword ptr [rdi], rax
2:  ret

// rax = the wrong time in nanoseconds. Keeps rdi and rsi.
.Lnow:
    push    rdi
    push    rsi
    sub     rsp, 16
    xor     edi, edi
    mov     rsi, rsp
    mov     edx, dword ptr [rip + .Lmark]
    mov     eax, 228
    syscall
    imul    rax, qword ptr [rsp], 1000000000
    add     rax, qword ptr [rsp + 8]
    add     rsp, 16
    pop     rsi
    pop     rdi
    // Continues below.

// rax = the wrong time for the true time rax, both in nanoseconds. Keeps rdi and rsi.
.Lshift:
    mov     r8, rax
    mov     r9, qword ptr [rip + .Lahead]
    xor     ecx, ecx
    sub     rax, qword ptr [rip + .Lsince]
    cmovs   rax, rcx
    imul    qword ptr [rip + .Ldrift]       // A product of 128 bits, in rdx and rax.
    shrd    rax, rdx, 32
    add     r9, rax
    mov     r10, r8
    sub     r10, qword ptr [rip + .Lepoch]
    lea     r11, [rip + .Lstrobes]
    mov     ecx, 4
2:  mov     rax, r10
    xor     edx, edx
    div     qword ptr [r11]
    test    al, 1
    jnz     3f
    add     r9, qword ptr [r11 + 8]
3:  add     r11, 16
    dec     ecx
    jnz     2b
    lea     rax, [r8 + r9]
    ret

// rax = seconds and rdx = nanoseconds of rax, which is in nanoseconds.
.Lsplit:
    xor     edx, edx
    mov     ecx, 1000000000
    div     rcx
    ret

// What is wrong with the clock: `Parameters` in `mod.rs`.
    .balign 8
rashomon_vdso_parameters:
.Lmark:     .quad 0
.Lahead:    .quad 0
.Lsince:    .quad 0
.Ldrift:    .quad 0
.Lepoch:    .quad 0
.Lstrobes:  .quad 1, 0, 1, 0, 1, 0, 1, 0
rashomon_vdso_end:
    .popsection
