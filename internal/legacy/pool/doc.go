// Package pool has the rules by which a federation pays the miners of a decentralised pool.
//
// A coinbase can pay few miners, because mining firmware limits its outputs. It pays the largest
// ones, and the rest in one output to the federation: the tail. Members agree on who owns how much of
// that coin, and pay everybody as soon as it is worth the fee.
//
//	coinbase, weights of shares --Credits--> Table --Payday--> payments, and the Table of the change
//	                                           |------Will---> payments, if the federation is gone
//
// Each coin has one Table of owners, whose sum is its value. A coin can be spent once, by a payday
// or by its last will, and either pays its owners. So no debt is paid twice, no old state has to be
// revoked, and what is owed equals what is held by construction.
//
// All functions are pure and exact: members with the same data agree on every satoshi. An account
// is an output script; nobody registers.
package pool
