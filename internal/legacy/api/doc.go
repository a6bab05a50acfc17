// Package api serves one member's daemon to its operator and to the software
// that pays through it, and holds the client of that service.
//
// The schema is api/v1/frostfed.proto. Handlers translate between generated
// types and the views of package federation; they decide nothing. Every change of
// state runs in the daemon's loop and is durable before it is answered.
//
// # Who may call
//
// On a unix socket of mode 0600 in the member's data folder, the file system answers that
// question: the user who runs the daemon, who can read its keys anyway. A second socket can only
// read. Over TCP callers need a token. The table needs says which right each method asks for.
//
// Package httpd bounds what callers can cost; listeners.go tells it who calls.
//
// Metrics and health are apart (MetricsHandler), for a port of their own: they
// change nothing and tell no secret.
package api
