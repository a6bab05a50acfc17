//go:build !linux && !darwin

package doctor

import "errors"

func freeSpace(string) (bytes uint64, files int64, err error) { return 0, 0, errors.ErrUnsupported }
