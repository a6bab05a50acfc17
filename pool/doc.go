// Package pool holds the arithmetic and the file formats of a mining pool's accounts.
package pool
