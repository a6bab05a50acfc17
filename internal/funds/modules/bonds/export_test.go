package bonds

// Observation returns the observation that the next bond transaction is due.
func (m *Module) Observation() []byte { return m.observation() }
