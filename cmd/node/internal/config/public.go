package config

// A Consent records the operator's answer to a one-time question.
type Consent string

// Consent values. Only Yes enables a feature.
const (
	Ask Consent = "ask"
	Yes Consent = "yes"
	No  Consent = "no"
)

// ConsentOf returns Yes or No.
func ConsentOf(agrees bool) Consent {
	if agrees {
		return Yes
	}
	return No
}
