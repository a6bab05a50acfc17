// Package dealtest helps tests and benchmarks play all the participants of a key generation.
package dealtest

// OpenAll opens every participant's dealing, ordered by ID, and stops at the first invalid one. open is
// chilldkg.OpenDealing or rfc9591.OpenDealing.
func OpenAll[P, S, D any](
	open func(params P, session S, id int, dealing []byte) (D, error), params P, session S, dealings [][]byte,
) ([]D, error) {
	opened := make([]D, len(dealings))
	for id, dealing := range dealings {
		var err error
		if opened[id], err = open(params, session, id, dealing); err != nil {
			return nil, err
		}
	}
	return opened, nil
}
