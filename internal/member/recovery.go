package member

// saveRecovery stores the recovery file if the state has changed it. It runs before the messages and the answers of
// the batch leave, so this member uses no key, address or script that its stored file does not cover.
func (m *Member) saveRecovery() error {
	serial := m.core.RecoverySerial()
	if serial == m.recoverySerial || m.cfg.Recovery == nil {
		return nil
	}

	file, err := m.core.Recovery(m.now())
	if err != nil {
		return err
	}
	m.recoverySerial = serial
	return m.cfg.Recovery.Save(file)
}
