#ifndef WEIR_CCRYPTO_H
#define WEIR_CCRYPTO_H
/*
 * The parts of libcrypto that Weir uses, as functions on bytes. No OpenSSL object leaves this target.
 *
 * Public and private keys are 32-byte Ed25519 keys. Certificates are X.509 in DER. Times are Unix times in seconds.
 */
#include <stddef.h>
#include <stdint.h>

#define WEIR_KEY_BYTES 32
#define WEIR_SIGNATURE_BYTES 64
#define WEIR_DIGEST_BYTES 32

/* The maximum length of the name (a URI) in a certificate, including the terminating NUL. */
#define WEIR_NAME_BYTES 256

/* Fills `bytes` with cryptographically secure random bytes. Returns 1, or 0 if none are available. */
int weir_random(uint8_t *bytes, size_t count);

/* Computes a SHA-256 digest. */
int weir_digest(const uint8_t *bytes, size_t count, uint8_t *digest);

/* Computes HMAC-SHA-256 with a key of WEIR_DIGEST_BYTES bytes. */
int weir_authenticate(const uint8_t *key, const uint8_t *bytes, size_t count, uint8_t *digest);

/* Derives WEIR_DIGEST_BYTES bytes from a password with PBKDF2-HMAC-SHA-256. */
int weir_derive_key(const uint8_t *password, int count, const uint8_t *salt, int salt_count, int iterations, uint8_t *key);

/* Derives the public key from a private key. */
int weir_public_key(const uint8_t *private_key, uint8_t *public_key);

int weir_sign(const uint8_t *private_key, const uint8_t *message, size_t count, uint8_t *signature);

/* Returns 1 if the signature of the message is valid for the public key, and 0 otherwise. */
int weir_is_signed(const uint8_t *public_key, const uint8_t *message, size_t count, const uint8_t *signature);

/* The contents of a certificate. */
struct weir_certificate {
    uint8_t public_key[WEIR_KEY_BYTES];
    int64_t not_before;
    int64_t not_after;
    /* The only URI among the subject alternative names. */
    char name[WEIR_NAME_BYTES];
    int is_authority;
};

/*
 * Writes a certificate to `der` and returns its length. Returns 0 if it exceeds `limit` bytes or libcrypto fails.
 *
 * `issuer_name` and `issuer_key` belong to the certificate authority, which also issues its own certificate.
 */
size_t weir_make_certificate(
    const struct weir_certificate *content,
    const char *issuer_name,
    const uint8_t *issuer_key,
    uint8_t *der,
    size_t limit
);

/* Parses a certificate in the form that `weir_make_certificate` writes. Returns 0 for any other input. */
int weir_read_certificate(const uint8_t *der, size_t count, struct weir_certificate *content);

/* Returns 1 if the authority signed the certificate. Does not check the validity period or the names. */
int weir_is_issued_by(const uint8_t *der, size_t count, const uint8_t *authority_key);
#endif
