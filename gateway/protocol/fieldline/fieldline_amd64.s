//go:build !purego

#include "textflag.h"

// This file uses only SSE2, which every amd64 processor has.

#define REPEAT(word, X) MOVQ $word, AX; MOVQ AX, X; PUNPCKLQDQ X, X

// SSE2 compares only signed bytes. So a range is tested by moving its first byte to -128.
#define CONSTANTS \
	REPEAT(0x2020202020202020, X8);  /* the space, and the bit of lower case */ \
	REPEAT(0x1f1f1f1f1f1f1f1f, X9);  /* the last control character; also moves a to -128 */ \
	REPEAT(0x9a9a9a9a9a9a9a9a, X10); /* -128 + 26 */ \
	REPEAT(0x5050505050505050, X11); /* moves 0 to -128 */ \
	REPEAT(0x8a8a8a8a8a8a8a8a, X12); /* -128 + 10 */ \
	REPEAT(0x2d2d2d2d2d2d2d2d, X13); /* the hyphen */ \
	REPEAT(0x7f7f7f7f7f7f7f7f, X14)  /* DEL */

// NOT_NAME sets a bit in AX for each byte of X0 that is no letter, digit or hyphen, and the flag ZF if there is none.
#define NOT_NAME \
	MOVO X0, X1; POR X8, X1; PADDB X9, X1; MOVO X10, X2; PCMPGTB X1, X2; \
	MOVO X0, X1; PADDB X11, X1; MOVO X12, X3; PCMPGTB X1, X3; \
	PCMPEQB X13, X0; POR X2, X0; POR X3, X0; \
	PMOVMSKB X0, AX; XORL $0xffff, AX

// NOT_TEXT is like NOT_NAME for control characters.
#define NOT_TEXT \
	MOVO X0, X1; PMINUB X9, X1; PCMPEQB X0, X1; \
	PCMPEQB X14, X0; POR X1, X0; \
	PMOVMSKB X0, AX; TESTL AX, AX

// FIND advances CX to the first byte at SI that CHECK marks. It jumps to done if it would read beyond position R8.
#define FIND(CHECK, next, found) \
next: \
	CMPQ CX, R8; JGT done; \
	MOVOU (SI)(CX*1), X0; \
	CHECK; JNZ found; \
	ADDQ $16, CX; JMP next; \
found: \
	BSFL AX, AX; ADDQ AX, CX

// func Split(b []byte, pos int, lines []Line) (n int)
TEXT ·Split(SB), NOSPLIT, $0-64
	CONSTANTS
	MOVQ b_base+0(FP), SI
	MOVQ b_len+8(FP), R9
	MOVQ b_cap+16(FP), R8
	SUBQ $16, R8
	MOVQ pos+24(FP), CX
	MOVQ lines_base+32(FP), DI
	XORL BX, BX

line:
	CMPQ BX, lines_len+40(FP)
	JGE  done
	MOVQ CX, DX
	FIND(NOT_NAME, name, colon)
	CMPQ CX, DX
	JEQ  done
	CMPB (SI)(CX*1), $0x3a // :
	JNE  done
	MOVL CX, (DI)(BX*8)
	FIND(NOT_TEXT, value, end)
	MOVL CX, 4(DI)(BX*8)
	ADDQ $2, CX
	CMPQ CX, R9
	JGT  done
	CMPW -2(SI)(CX*1), $0x0a0d // CR LF
	JNE  done
	INCQ BX
	JMP  line

done:
	MOVQ BX, n+56(FP)
	RET

// COPY copies CX bytes from SI to DI, and advances DI. It jumps to done if CHECK marks a byte. It accesses no other
// memory: the last part overlaps the one before, and short texts are repeated until they fill the register.
#define COPY(CHECK, next, last, below16, below8, below4, check, copied) \
	CMPQ CX, $16; JLT below16; \
	XORL DX, DX; LEAQ -16(CX), R13; \
next: \
	CMPQ DX, R13; JGE last; \
	MOVOU (SI)(DX*1), X0; MOVOU X0, (DI)(DX*1); \
	CHECK; JNZ done; \
	ADDQ $16, DX; JMP next; \
last: \
	MOVOU (SI)(R13*1), X0; MOVOU X0, (DI)(R13*1); \
	JMP check; \
below8: \
	CMPQ CX, $4; JLT below4; \
	MOVL (SI), AX; MOVL -4(SI)(CX*1), DX; MOVL AX, (DI); MOVL DX, -4(DI)(CX*1); \
	SHLQ $32, DX; ORQ DX, AX; MOVQ AX, X0; PUNPCKLQDQ X0, X0; \
	JMP check; \
below4: \
	TESTQ CX, CX; JZ copied; \
	MOVQ CX, DX; SHRQ $1, DX; \
	MOVBLZX (SI), AX; MOVB AX, (DI); IMULL $0x01010000, AX; \
	MOVBLZX (SI)(DX*1), R13; MOVB R13, (DI)(DX*1); SHLL $8, R13; ORL R13, AX; \
	MOVBLZX -1(SI)(CX*1), R13; MOVB R13, -1(DI)(CX*1); ORL R13, AX; \
	MOVQ AX, X0; PSHUFL $0, X0, X0; \
	JMP check; \
below16: \
	CMPQ CX, $8; JLT below8; \
	MOVQ (SI), X0; MOVQ -8(SI)(CX*1), X1; MOVQ X0, (DI); MOVQ X1, -8(DI)(CX*1); \
	PUNPCKLQDQ X1, X0; \
check: \
	CHECK; JNZ done; \
copied: \
	ADDQ CX, DI

// The layout of exchange.Field. A test checks it.
#define NAME 0
#define NAME_LEN 8
#define VALUE 24
#define VALUE_LEN 32
#define FIELD_SIZE 48

// func Copy(dst []byte, fields exchange.Fields, skip *Filter) (n, size int)
TEXT ·Copy(SB), NOSPLIT, $0-72
	CONSTANTS
	MOVQ dst_base+0(FP), DI
	MOVQ dst_len+8(FP), R9
	MOVQ fields_base+24(FP), R8
	MOVQ skip+48(FP), R10
	XORL BX, BX   // fields that were copied
	XORL R11, R11 // their bytes

field:
	CMPQ    BX, fields_len+32(FP)
	JGE     done
	MOVQ    NAME(R8), SI
	MOVQ    NAME_LEN(R8), CX
	TESTQ   CX, CX
	JZ      done
	MOVQ    VALUE_LEN(R8), R12
	LEAQ    4(R12)(CX*1), R12
	ADDQ    R11, R12
	CMPQ    R12, R9
	JGT     done
	MOVL    CX, AX
	ANDL    $31, AX
	MOVL    (R10)(AX*4), AX
	MOVBLZX (SI), DX
	BTL     DX, AX
	JCS     done
	COPY(NOT_NAME, name_next, name_last, name_below16, name_below8, name_below4, name_check, name_copied)
	MOVW    $0x203a, (DI) // a colon and a space
	ADDQ    $2, DI
	MOVQ    VALUE(R8), SI
	MOVQ    VALUE_LEN(R8), CX
	COPY(NOT_TEXT, value_next, value_last, value_below16, value_below8, value_below4, value_check, value_copied)
	MOVW    $0x0a0d, (DI) // CR LF
	ADDQ    $2, DI
	MOVQ    R12, R11
	ADDQ    $FIELD_SIZE, R8
	INCQ    BX
	JMP     field

done:
	MOVQ BX, n+56(FP)
	MOVQ R11, size+64(FP)
	RET
