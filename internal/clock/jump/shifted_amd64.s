//go:build planted && linux

#include "textflag.h"

// int clock_gettime(clockid_t DI, struct timespec *SI) uses the C calling convention and
// runs on a system thread's stack. It calls the vDSO and, for CLOCK_REALTIME (0), adds
// the offset in seconds.
TEXT ·shifted(SB), NOSPLIT|NOFRAME, $0-0
	PUSHQ	DI
	PUSHQ	SI
	SUBQ	$8, SP // C functions require a 16-byte aligned stack
	MOVQ	·kernels(SB), AX
	CALL	AX
	ADDQ	$8, SP
	POPQ	SI
	POPQ	DI
	CMPL	DI, $0
	JNE	done
	MOVQ	·seconds(SB), CX
	MOVQ	(CX), CX
	ADDQ	CX, (SI)
done:
	RET

// func shiftedPC() uintptr
TEXT ·shiftedPC(SB), NOSPLIT, $0-8
	MOVQ	$·shifted(SB), AX
	MOVQ	AX, ret+0(FP)
	RET
