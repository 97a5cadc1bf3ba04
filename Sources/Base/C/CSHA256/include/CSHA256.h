#ifndef WEIR_CSHA256_H
#define WEIR_CSHA256_H
/* The incremental SHA-256 of libcrypto, which uses the processor's SHA instructions if it has them. */
#include <stddef.h>
#include <stdint.h>

#define WEIR_SHA256_BYTES 32

/* The state of a hash. It contains no pointers, so it may be copied. */
struct weir_sha256_state {
    uint32_t words[28];
};

struct weir_sha256_state weir_sha256_start(void);
void weir_sha256_update(struct weir_sha256_state *state, const void *bytes, size_t count);

/* Writes `WEIR_SHA256_BYTES` bytes to `digest`. */
void weir_sha256_finish(struct weir_sha256_state state, uint8_t *digest);
#endif
