// Package hashtags holds a test that compares every hash tag and domain separator in the product's source with the
// list in tags.txt.
//
// Members that run the same code agree with each other whatever a tag says, so protocol tests cannot notice a changed
// tag. A changed tag still splits a federation during an upgrade, and can change keys and addresses. The list makes
// every new, changed or removed tag a deliberate step that shows in the review:
//
//	go test ./test/lint/hashtags -update
package hashtags
