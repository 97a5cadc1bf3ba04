#include "CSHA256.h"

/* The low-level interface needs no allocation, unlike EVP, and it cannot fail. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>

_Static_assert(sizeof(SHA256_CTX) <= sizeof(struct weir_sha256_state), "the state must hold a SHA256_CTX");
_Static_assert(_Alignof(SHA256_CTX) <= _Alignof(struct weir_sha256_state), "the state must be aligned as a SHA256_CTX");

struct weir_sha256_state weir_sha256_start(void) {
    struct weir_sha256_state state = {{0}};
    SHA256_Init((SHA256_CTX *)&state);
    return state;
}

void weir_sha256_update(struct weir_sha256_state *state, const void *bytes, size_t count) {
    SHA256_Update((SHA256_CTX *)state, bytes, count);
}

void weir_sha256_finish(struct weir_sha256_state state, uint8_t *digest) {
    SHA256_Final(digest, (SHA256_CTX *)&state);
}
