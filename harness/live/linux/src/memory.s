// rashomon_memmove(destination: rdi, source: rsi, length: rdx) returns the destination.
//
// Each size copies a first and a last piece, which may overlap. Both are read before anything is written.
.p2align 4
.globl rashomon_memmove
.type rashomon_memmove, @function
rashomon_memmove:
    mov rax, rdi
    cmp rdx, 16
    jae .Lfrom_16_bytes
    cmp edx, 8
    jae .Lfrom_8_bytes
    cmp edx, 4
    jae .Lfrom_4_bytes
    test edx, edx
    jz .Lcopied
    // For 1 to 3 bytes, the first, the middle and the last byte are all of them.
    mov r9d, edx
    shr r9d, 1
    movzx ecx, byte ptr [rsi]
    movzx r10d, byte ptr [rsi + r9]
    movzx r8d, byte ptr [rsi + rdx - 1]
    mov [rdi], cl
    mov [rdi + r9], r10b
    mov [rdi + rdx - 1], r8b
.Lcopied:
    ret
.Lfrom_4_bytes:
    mov ecx, [rsi]
    mov r8d, [rsi + rdx - 4]
    mov [rdi], ecx
    mov [rdi + rdx - 4], r8d
    ret
.Lfrom_8_bytes:
    mov rcx, [rsi]
    mov r8, [rsi + rdx - 8]
    mov [rdi], rcx
    mov [rdi + rdx - 8], r8
    ret
.Lfrom_16_bytes:
    movups xmm0, [rsi]
    movups xmm1, [rsi + rdx - 16]
    cmp rdx, 32
    jbe .Lfirst_and_last
    // If the destination begins inside the source, the middle must be copied from its end.
    mov rcx, rdi
    sub rcx, rsi
    cmp rcx, rdx
    jb .Lbackwards
    cmp rdx, 2048
    jae .Llong
    mov ecx, 16
    lea r8, [rdx - 16]
.Lnext_piece:
    movups xmm2, [rsi + rcx]
    movups [rdi + rcx], xmm2
    add rcx, 16
    cmp rcx, r8
    jb .Lnext_piece
.Lfirst_and_last:
    movups [rdi], xmm0
    movups [rdi + rdx - 16], xmm1
    ret
.Lbackwards:
    lea rcx, [rdx - 32]
.Lprevious_piece:
    movups xmm2, [rsi + rcx]
    movups [rdi + rcx], xmm2
    sub rcx, 16
    jg .Lprevious_piece
    jmp .Lfirst_and_last
.Llong:
    mov rcx, rdx
    rep movsb
    ret

// rashomon_memcmp(one: rdi, other: rsi, length: rdx) returns the difference of the first bytes that differ, or 0.
//
// It skips equal words of 8 bytes, and then compares single bytes. rcx counts the bytes that are equal.
.p2align 4
.globl rashomon_memcmp
.type rashomon_memcmp, @function
rashomon_memcmp:
    xor ecx, ecx
.Lnext_word:
    lea r8, [rcx + 8]
    cmp r8, rdx
    ja .Lbytes
    mov rax, [rdi + rcx]
    cmp rax, [rsi + rcx]
    jne .Lbytes
    mov rcx, r8
    jmp .Lnext_word
.Lbytes:
    xor eax, eax
.Lnext_byte:
    cmp rcx, rdx
    jae .Lcompared
    movzx eax, byte ptr [rdi + rcx]
    movzx r8d, byte ptr [rsi + rcx]
    inc rcx
    sub eax, r8d
    jz .Lnext_byte
.Lcompared:
    ret

.if {replaces_libc}
.globl memcpy, memmove, memcmp, bcmp
.set memcpy, rashomon_memmove
.set memmove, rashomon_memmove
.set memcmp, rashomon_memcmp
.set bcmp, rashomon_memcmp
.endif
