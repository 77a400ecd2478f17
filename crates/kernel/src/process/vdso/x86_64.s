// The layout is described in mod.rs.
.pushsection .rodata.raftq_clock, "a"
.balign 16
.globl raftq_clock
raftq_clock:
.Ldata:
    .byte 8

.org 152
.Lclock_gettime:
    mov eax, 228
    syscall
    test eax, eax
    jnz .Lreturn
    lea r9, [rip + .Ldata]
    movzx ecx, byte ptr [r9]
    add r9, rcx
    cmp edi, 0                      // CLOCK_REALTIME
    je .Lshift
    cmp edi, 5                      // CLOCK_REALTIME_COARSE
    je .Lshift
    add r9, 24
    cmp edi, 1                      // CLOCK_MONOTONIC
    je .Lshift
    cmp edi, 6                      // CLOCK_MONOTONIC_COARSE
    je .Lshift
    add r9, 24
    cmp edi, 4                      // CLOCK_MONOTONIC_RAW
    jne .Lreturn
.Lshift:
    imul r8, [rsi], 1000000000
    add r8, [rsi + 8]
    mov rax, r8
    sub rax, [r9]
    imul qword ptr [r9 + 8]
    shrd rax, rdx, 32
    add rax, r8
    add rax, [r9 + 16]
    xor edx, edx
    mov ecx, 1000000000
    div rcx
    mov [rsi], rax
    mov [rsi + 8], rdx
    xor eax, eax
.Lreturn:
    ret

.org 320                            // gettimeofday
    mov eax, 96                     // For the time zone, and to check the pointers.
    syscall
    test eax, eax
    jnz .Lreturn
    test rdi, rdi
    jz .Lreturn
    mov rsi, rdi
    xor edi, edi
    call .Lclock_gettime
    mov rax, [rsi + 8]
    xor edx, edx
    mov ecx, 1000
    div rcx
    mov [rsi + 8], rax
    xor eax, eax
    ret

.org 384                            // time
    mov r10, rdi
    sub rsp, 16
    mov rsi, rsp
    xor edi, edi
    call .Lclock_gettime
    mov rax, [rsp]
    add rsp, 16
    test r10, r10
    jz .Lreturn
    mov [r10], rax
    ret

.org 448
.popsection
