"""An independent peer, written from docs/spec/transport.md with the noiseprotocol package.

Usage: peer.py initiator|responder OWN-SECRET PEER-PUBLIC CONTEXT INITIATOR-INDEX RESPONDER-INDEX

Keys and the context are in hex, and so are the packets, one per line on standard input and output. As the initiator,
the peer sends "hello" first. In both roles, it then answers one message with "echo " and that message.
"""

import struct
import sys

from noise.connection import Keypair, NoiseConnection

FIRST, ANSWER, DATA = b"\x01", b"\x02", b"\x03"
OWN_SESSION = 77
HEADER_SIZE = 13


def receive(kind):
    packet = bytes.fromhex(sys.stdin.readline())
    assert packet[:1] == kind, packet.hex()
    return packet


def send(packet):
    print(packet.hex(), flush=True)


def seal(noise, session, message):
    cipher = noise.noise_protocol.cipher_state_encrypt
    header = DATA + struct.pack(">IQ", session, cipher.n)
    plaintext = (struct.pack(">BBH", 0, 1, len(message)) + message).ljust(256, b"\0")
    send(header + cipher.encrypt_with_ad(header, plaintext))


def unseal(noise):
    packet = receive(DATA)
    header = packet[:HEADER_SIZE]
    cipher = noise.noise_protocol.cipher_state_decrypt
    assert struct.unpack(">IQ", header[1:]) == (OWN_SESSION, cipher.n)
    plaintext = cipher.decrypt_with_ad(header, packet[HEADER_SIZE:])
    position, count, length = struct.unpack(">BBH", plaintext[:4])
    assert (position, count) == (0, 1)
    return plaintext[4 : 4 + length]


def main(role, secret, public, context, initiator, responder):
    noise = NoiseConnection.from_name(b"Noise_KK_25519_ChaChaPoly_SHA256")
    noise.set_keypair_from_private_bytes(Keypair.STATIC, bytes.fromhex(secret))
    noise.set_keypair_from_public_bytes(Keypair.REMOTE_STATIC, bytes.fromhex(public))
    roles = struct.pack(">HH", int(initiator), int(responder))
    noise.set_prologue(b"frostfed/sealed/kk/1" + bytes.fromhex(context) + roles)

    if role == "initiator":
        noise.set_as_initiator()
        noise.start_handshake()
        send(FIRST + noise.write_message(struct.pack(">QQI", 1, 1, OWN_SESSION)))
        session, own = struct.unpack(">II", noise.read_message(receive(ANSWER)[1:]))
        assert own == OWN_SESSION
        seal(noise, session, b"hello")
    else:
        noise.set_as_responder()
        noise.start_handshake()
        _, _, session = struct.unpack(">QQI", noise.read_message(receive(FIRST)[1:]))
        send(ANSWER + noise.write_message(struct.pack(">II", OWN_SESSION, session)))

    seal(noise, session, b"echo " + unseal(noise))


main(*sys.argv[1:])
