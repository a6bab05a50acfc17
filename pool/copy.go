package pool

import (
	"errors"
	"fmt"
)

// A Store holds a watchtower's state and its copy of the pool's files.
type Store interface {
	Mirror

	// Has reports whether a file exists. It returns an error if it can't tell.
	Has(name string) (bool, error)

	// Put writes or replaces a file atomically: a reader never sees a partial file, even after a crash.
	Put(file File) error

	// Remove deletes a file, or a directory and its contents. It returns nil if name doesn't exist.
	Remove(name string) error
}

// maxCopyErrors is how many failures [Copy] describes in its error. Any others are only counted.
const maxCopyErrors = 3

// Copy downloads any missing files for entries into the store, fallback payouts first and then balance tables. Each
// file is verified against its entry before being stored, so a malicious mirror can't modify or add files. After a
// failure, Copy moves on to the next fallback payout or table. Calling it again fetches only what's still missing.
//
// Calls for different mirrors may run concurrently if the store supports it.
func Copy(from Mirror, to Store, entries []Entry) error { return CopyWith(from, to, entries, inOrder) }

// A Loop calls step for each number from 0 to n-1, in any order or concurrently, and returns once no call is running.
// It may repeat calls. Unless a call has succeeded for every number, it returns one of their errors.
type Loop func(n int, step func(i int) error) error

func inOrder(n int, step func(int) error) error {
	for i := range n {
		if err := step(i); err != nil {
			return err
		}
	}
	return nil
}

// CopyWith is like [Copy], but leaves it to loop to schedule the downloads of a table's shards and of a fallback
// payout's leaves, which can number in the hundreds. Only one loop runs at a time.
func CopyWith(from Mirror, to Store, entries []Entry, loop Loop) error {
	var failures []error
	count := 0
	addFailure := func(err error) {
		if err != nil {
			count++
			if count <= maxCopyErrors {
				failures = append(failures, err)
			}
		}
	}

	for _, e := range entries {
		if e.Fallback != (Hash{}) {
			addFailure(copyPart(from, to, e.rootRef(), loop))
		}
	}
	for _, e := range entries {
		if e.Index != (Hash{}) {
			addFailure(copyTable(from, to, e, loop))
		}
	}

	if count > maxCopyErrors {
		failures = append(failures,
			fmt.Errorf("missing %d more fallback payouts or balance tables", count-maxCopyErrors))
	}
	return errors.Join(failures...)
}

// copyPart stores a part after all of its descendants, so if the store has a part, it has the whole subtree.
func copyPart(from Mirror, to Store, ref partRef, loop Loop) error {
	if has, err := to.Has(ref.name); has || err != nil {
		return err
	}
	p, file, err := ref.fetch(from)
	if err != nil {
		return err
	}

	here, below := loop, Loop(inOrder)
	if p.level > 1 { // The children are branches, and nested loops would multiply the number of requests.
		here, below = below, here
	}
	err = here(len(p.children), func(i int) error { return copyPart(from, to, ref.child(p, i), below) })
	if err != nil {
		return err
	}
	return to.Put(file)
}

// copyTable stores a balance table's shards, followed by its index.
func copyTable(from Mirror, to Store, e Entry, loop Loop) error {
	if has, err := to.Has(indexName(e.Index)); has || err != nil {
		return err
	}
	x, indexFile, err := fetchIndex(from, e)
	if err != nil {
		return err
	}

	err = loop(len(x), func(n int) error {
		if has, err := to.Has(shardName(e.Index, n)); has || err != nil || x[n].size == 0 {
			return err
		}
		_, file, err := x.fetchShard(from, e.Index, n)
		if err != nil {
			return err
		}
		return to.Put(file)
	})
	if err != nil {
		return err
	}
	return to.Put(indexFile)
}
