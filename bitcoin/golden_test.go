package bitcoin

// These values are computed from the fixtures in kit_test.go. They must never change: different addresses would make
// funds unreachable, and a different list ID would make members disagree.
const (
	goldenXpub = "tpubD6NzVbkrYhZ4XR5iqpsibXPyo3mwXm28YmfKzZ5Mu1XMGzkQjbALE9exTVkLApKU" +
		"MWe9yqwELGaTPKpmxXmCArjC9XNBupd59Z2TpVcz9e1"
	goldenDescriptor = "tr(" + goldenXpub + "/<0;1>/*)#x75xqpes"
	goldenAddress    = "bcrt1pzvvw5qjjcemgh9vn0wfqsagjttnpe8wtpmkkkpkhr540jwfsdjdsanz6r0"
	goldenListHash   = "bf51284de2b894fd5b098612492454d460cd0e0cecfd782ae6ad389f42ccc217"
)
