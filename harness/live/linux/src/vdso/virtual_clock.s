// The functions that replace those of the vDSO in virtual time: x86-64, position-independent, in Intel syntax.
//
// They read the `ClockPage` of `virtual_clock.rs`, which a process maps at its first reading.

    .pushsection .rodata.rashomon_virtual_clock, "a"
    .balign 16
    .globl rashomon_virtual_begin, rashomon_virtual_clock_gettime, rashomon_virtual_gettimeofday
    .globl rashomon_virtual_time, rashomon_virtual_getcpu, rashomon_virtual_getrandom, rashomon_virtual_end
    .globl rashomon_virtual_now
rashomon_virtual_begin:

// int clock_gettime(clockid_t rdi, struct timespec *rsi)
rashomon_virtual_clock_gettime:
    call    .Lvirtual_now
    cmp     edi, 31
    ja      2f
    mov     ecx, {wall_clocks}
    bt      ecx, edi
    jnc     2f
    add     rax, qword ptr [rdx + 16]
    inc     qword ptr [rdx + 32]
2:  call    .Lvirtual_split
    mov     qword ptr [rsi], rax
    mov     qword ptr [rsi + 8], rdx
    xor     eax, eax
    ret

// int gettimeofday(struct timeval *rdi, struct timezone *rsi)
rashomon_virtual_gettimeofday:
    test    rdi, rdi
    jz      2f
    call    .Lvirtual_wall
    mov     qword ptr [rdi], rax
    mov     eax, edx
    xor     edx, edx
    mov     ecx, 1000
    div     ecx
    mov     qword ptr [rdi + 8], rax
2:  xor     eax, eax
    test    rsi, rsi
    jz      3f
    mov     qword ptr [rsi], rax            // The time zone is UTC.
3:  ret

// time_t time(time_t *rdi)
rashomon_virtual_time:
    call    .Lvirtual_wall
    test    rdi, rdi
    jz      2f
    mov     qword ptr [rdi], rax
2:  ret

// int getcpu(unsigned *rdi, unsigned *rsi): always the first core.
rashomon_virtual_getcpu:
    xor     eax, eax
    test    rdi, rdi
    jz      2f
    mov     dword ptr [rdi], eax
2:  test    rsi, rsi
    jz      3f
    mov     dword ptr [rsi], eax
3:  ret

// Fails with ENOSYS, so that the caller makes the system call.
rashomon_virtual_getrandom:
    mov     rax, -38
    ret

// rax = seconds and rdx = nanoseconds of the wall clock. Keeps rdi and rsi.
.Lvirtual_wall:
    call    .Lvirtual_now
    add     rax, qword ptr [rdx + 16]
    inc     qword ptr [rdx + 32]
    // Continues below.

// rax = seconds and rdx = nanoseconds of rax, which is in nanoseconds.
.Lvirtual_split:
    xor     edx, edx
    mov     ecx, 1000000000
    div     rcx
    ret

// rax = the monotonic time in nanoseconds, and rdx = the address of the page. Keeps rdi and rsi.
rashomon_virtual_now:
.Lvirtual_now:
    mov     rdx, qword ptr [rip + .Lvirtual_slot]
    mov     rdx, qword ptr [rdx]
    test    rdx, rdx
    jz      3f
    mov     rax, qword ptr [rdx + 24]
    lock add qword ptr [rdx], rax
    mov     rax, qword ptr [rdx]
    cmp     rax, qword ptr [rdx + 8]
    jbe     2f
    mov     eax, 24                         // sched_yield
    syscall
    mov     rax, qword ptr [rdx]
2:  ret

3:  push    rdi
    push    rsi
    mov     edi, {page_request}
    mov     eax, 228                        // clock_gettime, which returns a descriptor of the page
    syscall
    mov     r8, rax
    xor     edi, edi
    mov     esi, 4096
    mov     edx, 3                          // PROT_READ | PROT_WRITE
    mov     r10d, 1                         // MAP_SHARED
    xor     r9d, r9d
    mov     eax, 9                          // mmap
    syscall
    mov     rdx, qword ptr [rip + .Lvirtual_slot]
    mov     qword ptr [rdx], rax
    mov     rdi, r8
    mov     eax, 3                          // close
    syscall
    pop     rsi
    pop     rdi
    jmp     .Lvirtual_now

// The address of a writable word that holds the address of the page, or 0. It must come last.
    .balign 8
.Lvirtual_slot: .quad 0
rashomon_virtual_end:
    .popsection
