package main

// A Progress is called after each part of an experiment with the number of finished parts. It may be nil.
type Progress func(done, total int)

func (p Progress) report(done, total int) {
	if p != nil {
		p(done, total)
	}
}
