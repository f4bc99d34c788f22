// SPDX-License-Identifier: Apache-2.0

package lockd

import (
	"syscall"
	"time"
	"unsafe"
)

const clockBoottime = 7

// now reads a monotonic clock that, unlike that of package time, runs while the machine sleeps.
func now() time.Duration {
	var at syscall.Timespec
	_, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime,
		uintptr(unsafe.Pointer(&at)), 0)
	if errno != 0 {
		panic("lockd: can't read CLOCK_BOOTTIME: " + errno.Error())
	}
	return time.Duration(at.Nano())
}
