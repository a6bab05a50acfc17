package cli

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/frostfed/frostfed/internal/base/hint"
)

func TestOnlyFileErrorsBlameFilePermissions(t *testing.T) {
	netlink := &net.OpError{Op: "route", Err: os.NewSyscallError("netlinkrib", syscall.EACCES)}
	tests := []struct {
		err    error
		isFile bool
	}{
		{&fs.PathError{Op: "open", Path: "seed.age", Err: syscall.EACCES}, true},
		{fmt.Errorf("save: %w", &os.LinkError{Op: "rename", Err: syscall.EPERM}), true},
		{netlink, false},
		{hint.Add(netlink, "allow netlink"), false},
		{os.NewSyscallError("mlock", syscall.EPERM), false},
	}
	for _, test := range tests {
		e := new(App).Explain(test.err)
		hasFileHint := strings.Contains(e.Hint, "give this user access")
		if hasFileHint != test.isFile || (e.Reason == ReasonFileAccess) != test.isFile {
			t.Errorf("Explain(%v) = %+v, want a file problem = %t", test.err, e, test.isFile)
		}
	}
}
