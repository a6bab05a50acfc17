//go:build !linux && !darwin

package doctor

import (
	"errors"
	"strings"
)

func room(string) (bytes uint64, files int64, err error) { return 0, 0, errors.ErrUnsupported }

func inUse(err error) bool { return strings.Contains(err.Error(), "in use") }
