#ifndef PATINA_CNGTCP2_H
#define PATINA_CNGTCP2_H
#include <ngtcp2/ngtcp2.h>
#include <ngtcp2/ngtcp2_crypto.h>
#include <ngtcp2/ngtcp2_crypto_gnutls.h>

// Earlier versions, such as the 0.12 of Debian 12, have assertions that any peer can trigger.
#if NGTCP2_VERSION_NUM < 0x010b00
#error "Patina needs ngtcp2 1.11 or later. On Debian, `make release` installs it."
#endif

#endif
