#include "CDigests.h"

/* The low-level interface needs no allocation or lock for each value, unlike EVP, and it cannot fail. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/md5.h>
#include <openssl/sha.h>

size_t weir_md5(const void *bytes, size_t count, void *digest) {
    MD5_CTX context;
    MD5_Init(&context);
    MD5_Update(&context, bytes, count);
    MD5_Final(digest, &context);
    return MD5_DIGEST_LENGTH;
}

size_t weir_sha1(const void *bytes, size_t count, void *digest) {
    SHA_CTX context;
    SHA1_Init(&context);
    SHA1_Update(&context, bytes, count);
    SHA1_Final(digest, &context);
    return SHA_DIGEST_LENGTH;
}

size_t weir_sha256(const void *bytes, size_t count, void *digest) {
    SHA256_CTX context;
    SHA256_Init(&context);
    SHA256_Update(&context, bytes, count);
    SHA256_Final(digest, &context);
    return SHA256_DIGEST_LENGTH;
}
