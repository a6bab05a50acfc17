package lab

// A Progress is told how many of an experiment's parts are done, after each part. It may be nil.
type Progress func(done, total int)

func (p Progress) report(done, total int) {
	if p != nil {
		p(done, total)
	}
}
