// Package frostfedv1connect holds the clients and handlers of a member's services, generated from the files in
// api/proto. Later releases add methods to its interfaces, so a type that implements one must embed it. Most programs
// need only package api/client.
//
// This package is stable, except for the names that are marked as experimental.
package frostfedv1connect
