// Package rescue holds the command rescue, which moves a federation's bitcoin without any daemon.
package rescue
