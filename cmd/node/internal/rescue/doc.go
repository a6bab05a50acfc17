// Package rescue holds the command rescue, which moves a federation's bitcoin without any daemon.
// Labels such as X7 name the rules of docs/spec/rescue.md.
package rescue
