#ifndef WEIR_CDIGESTS_H
#define WEIR_CDIGESTS_H
/* The digests of libcrypto that SQL offers. Each function writes the digest and returns its length. */
#include <stddef.h>

#define WEIR_DIGEST_BYTES_LIMIT 32

size_t weir_md5(const void *bytes, size_t count, void *digest);
size_t weir_sha1(const void *bytes, size_t count, void *digest);
size_t weir_sha256(const void *bytes, size_t count, void *digest);
#endif
