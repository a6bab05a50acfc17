//go:build !purego && !toygroup && !exponents

#include "textflag.h"

// The products of field.go for processors with BMI2 and ADX. Two chains of carries run side by side,
// one in the flag CF (ADCX) and one in OF (ADOX); XOR clears both. No function branches on values.

// REDUCE adds h0..h3 times fold to l0..l3, and what is above them times fold again, as in
// mulPortable. It sets zero to 0, and overwrites DX, lo and hi.
#define REDUCE(l0, l1, l2, l3, h0, h1, h2, h3, lo, hi, zero) \
	MOVQ  $0x1000003d1, DX \
	XORQ  zero, zero       \
	MULXQ h0, lo, hi       \
	ADCXQ lo, l0           \
	ADOXQ hi, l1           \
	MULXQ h1, lo, hi       \
	ADCXQ lo, l1           \
	ADOXQ hi, l2           \
	MULXQ h2, lo, hi       \
	ADCXQ lo, l2           \
	ADOXQ hi, l3           \
	MULXQ h3, lo, hi       \
	ADCXQ lo, l3           \
	ADOXQ zero, hi         \
	ADCXQ zero, hi         \
	MULXQ hi, lo, hi       \
	ADDQ  lo, l0           \
	ADCQ  hi, l1           \
	ADCQ  $0, l2           \
	ADCQ  $0, l3           \
	SBBQ  lo, lo           \
	ANDQ  DX, lo           \
	ADDQ  lo, l0           \
	ADCQ  $0, l1

// ROW adds DX times the four words at SI to t0..t3, and sets t4 to what is above them. It needs DI to
// be 0, and overwrites AX and CX.
#define ROW(t0, t1, t2, t3, t4) \
	XORQ  t4, t4          \
	MULXQ 0(SI), AX, CX   \
	ADCXQ AX, t0          \
	ADOXQ CX, t1          \
	MULXQ 8(SI), AX, CX   \
	ADCXQ AX, t1          \
	ADOXQ CX, t2          \
	MULXQ 16(SI), AX, CX  \
	ADCXQ AX, t2          \
	ADOXQ CX, t3          \
	MULXQ 24(SI), AX, CX  \
	ADCXQ AX, t3          \
	ADOXQ CX, t4          \
	ADCXQ DI, t4

// func mulADX(r, a, b *fe)
TEXT ·mulADX(SB), NOSPLIT, $0-24
	MOVQ a+8(FP), SI
	MOVQ b+16(FP), BX
	XORQ DI, DI

	MOVQ  0(BX), DX
	MULXQ 0(SI), R8, R9
	MULXQ 8(SI), AX, R10
	ADDQ  AX, R9
	MULXQ 16(SI), AX, R11
	ADCQ  AX, R10
	MULXQ 24(SI), AX, R12
	ADCQ  AX, R11
	ADCQ  $0, R12
	MOVQ  8(BX), DX
	ROW(R9, R10, R11, R12, R13)
	MOVQ  16(BX), DX
	ROW(R10, R11, R12, R13, R14)
	MOVQ  24(BX), DX
	ROW(R11, R12, R13, R14, R15)
	REDUCE(R8, R9, R10, R11, R12, R13, R14, R15, AX, CX, DI)

	MOVQ r+0(FP), DI
	MOVQ R8, 0(DI)
	MOVQ R9, 8(DI)
	MOVQ R10, 16(DI)
	MOVQ R11, 24(DI)
	RET

// SQUARE sets R8, R12, R13, R14 to the square of R8..R11. It needs DI to be 0, leaves it so, and
// overwrites all other registers.
#define SQUARE \
	/* The products of different words. */ \
	MOVQ  R8, DX \
	MULXQ R9, R12, R13 \
	MULXQ R10, AX, R14 \
	ADDQ  AX, R13 \
	MULXQ R11, AX, R15 \
	ADCQ  AX, R14 \
	ADCQ  $0, R15 \
	MOVQ  R9, DX \
	XORQ  BX, BX \
	MULXQ R10, AX, CX \
	ADCXQ AX, R14 \
	ADOXQ CX, R15 \
	MULXQ R11, AX, CX \
	ADCXQ AX, R15 \
	ADOXQ CX, BX \
	ADCXQ DI, BX \
	MOVQ  R10, DX \
	MULXQ R11, AX, SI \
	ADDQ  AX, BX \
	ADCQ  $0, SI \
	/* Twice these, and the squares of the words. */ \
	XORQ  DI, DI \
	MOVQ  R8, DX \
	MULXQ DX, R8, AX \
	ADCXQ R12, R12 \
	ADOXQ AX, R12 \
	MOVQ  R9, DX \
	MULXQ DX, CX, AX \
	ADCXQ R13, R13 \
	ADOXQ CX, R13 \
	ADCXQ R14, R14 \
	ADOXQ AX, R14 \
	MOVQ  R10, DX \
	MULXQ DX, CX, AX \
	ADCXQ R15, R15 \
	ADOXQ CX, R15 \
	ADCXQ BX, BX \
	ADOXQ AX, BX \
	MOVQ  R11, DX \
	MULXQ DX, CX, AX \
	ADCXQ SI, SI \
	ADOXQ CX, SI \
	ADCXQ DI, AX \
	ADOXQ DI, AX \
	REDUCE(R8, R12, R13, R14, R15, BX, SI, AX, R9, R10, DI)

// func squaresADX(r, a *fe, n int)
TEXT ·squaresADX(SB), NOSPLIT, $0-24
	MOVQ a+8(FP), SI
	MOVQ 0(SI), R8
	MOVQ 8(SI), R9
	MOVQ 16(SI), R10
	MOVQ 24(SI), R11
	XORQ DI, DI

loop:
	SQUARE
	MOVQ R12, R9
	MOVQ R13, R10
	MOVQ R14, R11
	DECQ n+16(FP)
	JNZ  loop

	MOVQ r+0(FP), DI
	MOVQ R8, 0(DI)
	MOVQ R9, 8(DI)
	MOVQ R10, 16(DI)
	MOVQ R11, 24(DI)
	RET

// func squareEachADX(r *fe, count, n int)
TEXT ·squareEachADX(SB), NOSPLIT, $16-24
	XORQ DI, DI

again:
	MOVQ r+0(FP), SI
	MOVQ count+8(FP), AX
	MOVQ AX, left-8(SP)

each:
	MOVQ SI, at-16(SP)
	MOVQ 0(SI), R8
	MOVQ 8(SI), R9
	MOVQ 16(SI), R10
	MOVQ 24(SI), R11
	SQUARE
	MOVQ at-16(SP), SI
	MOVQ R8, 0(SI)
	MOVQ R12, 8(SI)
	MOVQ R13, 16(SI)
	MOVQ R14, 24(SI)
	ADDQ $32, SI
	DECQ left-8(SP)
	JNZ  each
	DECQ n+16(FP)
	JNZ  again
	RET
