// The layout is described in mod.rs.
.pushsection .rodata.raftq_clock, "a"
.balign 16
.globl raftq_clock
raftq_clock:
.Ldata:
    .byte 8

.org 152
.Lclock_gettime:
    mov w2, w0
    mov x8, #113
    svc #0
    cbnz x0, .Lreturn
    adr x9, .Ldata
    ldarb w3, [x9]
    add x9, x9, x3
    cbz w2, .Lshift                 // CLOCK_REALTIME
    cmp w2, #5                      // CLOCK_REALTIME_COARSE
    b.eq .Lshift
    add x9, x9, #24
    cmp w2, #1                      // CLOCK_MONOTONIC
    b.eq .Lshift
    cmp w2, #6                      // CLOCK_MONOTONIC_COARSE
    b.eq .Lshift
    add x9, x9, #24
    cmp w2, #4                      // CLOCK_MONOTONIC_RAW
    b.ne .Lreturn
.Lshift:
    mov x7, #0xca00                 // 1,000,000,000
    movk x7, #0x3b9a, lsl #16
    ldp x2, x3, [x1]
    madd x2, x2, x7, x3
    ldp x3, x4, [x9]
    sub x3, x2, x3
    mul x5, x3, x4
    smulh x6, x3, x4
    extr x5, x6, x5, #32
    add x2, x2, x5
    ldr x3, [x9, #16]
    add x2, x2, x3
    udiv x3, x2, x7
    msub x4, x3, x7, x2
    stp x3, x4, [x1]
.Lreturn:
    ret

.org 320                            // gettimeofday
    mov x10, x0
    mov x8, #169                    // For the time zone, and to check the pointers.
    svc #0
    cbnz x0, .Lreturn
    cbz x10, .Lreturn
    mov x1, x10
    mov x11, x30
    bl .Lclock_gettime
    mov x30, x11
    ldr x2, [x1, #8]
    mov x3, #1000
    udiv x2, x2, x3
    str x2, [x1, #8]
    ret

.org 448
.popsection
