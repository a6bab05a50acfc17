package member

// saveRecovery stores the recovery file if the state has changed it. It runs before the messages and the answers of
// the batch leave, so this member uses no key, address or script that its stored file does not cover.
func (d *Member) saveRecovery() error {
	serial := d.core.RecoverySerial()
	if serial == d.recoverySerial || d.cfg.Recovery == nil {
		return nil
	}
	file, err := d.core.Recovery(d.now())
	if err != nil {
		return err
	}
	d.recoverySerial = serial
	return d.cfg.Recovery.Save(file)
}
