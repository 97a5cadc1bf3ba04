#include "CCrypto.h"

#include <limits.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <string.h>

int weir_random(uint8_t *bytes, size_t count) {
    return count <= INT_MAX && RAND_bytes(bytes, (int)count) == 1;
}

int weir_digest(const uint8_t *bytes, size_t count, uint8_t *digest) {
    return EVP_Digest(bytes, count, digest, NULL, EVP_sha256(), NULL) == 1;
}

int weir_authenticate(const uint8_t *key, const uint8_t *bytes, size_t count, uint8_t *digest) {
    return HMAC(EVP_sha256(), key, WEIR_DIGEST_BYTES, bytes, count, digest, NULL) != NULL;
}

int weir_derive_key(const uint8_t *password, int count, const uint8_t *salt, int salt_count, int iterations, uint8_t *key) {
    return PKCS5_PBKDF2_HMAC((const char *)password, count, salt, salt_count, iterations, EVP_sha256(), WEIR_DIGEST_BYTES, key);
}

static EVP_PKEY *private_key_of(const uint8_t *bytes) {
    return EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, bytes, WEIR_KEY_BYTES);
}

static EVP_PKEY *public_key_of(const uint8_t *bytes) {
    return EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, bytes, WEIR_KEY_BYTES);
}

static int raw_public_key(const EVP_PKEY *key, uint8_t *bytes) {
    size_t count = WEIR_KEY_BYTES;
    return key && EVP_PKEY_get_id(key) == EVP_PKEY_ED25519 && EVP_PKEY_get_raw_public_key(key, bytes, &count) == 1
        && count == WEIR_KEY_BYTES;
}

int weir_public_key(const uint8_t *private_key, uint8_t *public_key) {
    EVP_PKEY *key = private_key_of(private_key);
    int done = raw_public_key(key, public_key);
    EVP_PKEY_free(key);
    return done;
}

int weir_sign(const uint8_t *private_key, const uint8_t *message, size_t count, uint8_t *signature) {
    EVP_PKEY *key = private_key_of(private_key);
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    size_t written = WEIR_SIGNATURE_BYTES;
    int done = key && context && EVP_DigestSignInit(context, NULL, NULL, NULL, key) == 1
        && EVP_DigestSign(context, signature, &written, message, count) == 1 && written == WEIR_SIGNATURE_BYTES;
    EVP_MD_CTX_free(context);
    EVP_PKEY_free(key);
    return done;
}

int weir_is_signed(const uint8_t *public_key, const uint8_t *message, size_t count, const uint8_t *signature) {
    EVP_PKEY *key = public_key_of(public_key);
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    int is_signed = key && context && EVP_DigestVerifyInit(context, NULL, NULL, NULL, key) == 1
        && EVP_DigestVerify(context, signature, WEIR_SIGNATURE_BYTES, message, count) == 1;
    EVP_MD_CTX_free(context);
    EVP_PKEY_free(key);
    return is_signed;
}

/* Sets the common name, the only part of the distinguished name. It is limited to 64 bytes. */
static int set_common_name(X509_NAME *name, const char *text) {
    size_t count = strlen(text);
    return name
        && X509_NAME_add_entry_by_NID(
               name, NID_commonName, MBSTRING_UTF8, (const unsigned char *)text, count < 64 ? (int)count : 64, -1, 0
           ) == 1;
}

static int add_extension(X509 *certificate, int kind, const char *value) {
    X509V3_CTX context;
    X509V3_set_ctx_nodb(&context);
    X509V3_set_ctx(&context, certificate, certificate, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, kind, value);
    int done = extension && X509_add_ext(certificate, extension, -1) == 1;
    X509_EXTENSION_free(extension);
    return done;
}

/* Adds the URI as a structured value, because a string in OpenSSL's configuration syntax could inject other names. */
static int add_uri(X509 *certificate, const char *name) {
    GENERAL_NAMES *names = GENERAL_NAMES_new();
    GENERAL_NAME *entry = GENERAL_NAME_new();
    ASN1_IA5STRING *text = ASN1_IA5STRING_new();
    int done = 0;
    if (names && entry && text && ASN1_STRING_set(text, name, -1) == 1) {
        GENERAL_NAME_set0_value(entry, GEN_URI, text);
        text = NULL;
        if (sk_GENERAL_NAME_push(names, entry) > 0) {
            entry = NULL;
            done = X509_add1_ext_i2d(certificate, NID_subject_alt_name, names, 0, 0) == 1;
        }
    }
    ASN1_IA5STRING_free(text);
    GENERAL_NAME_free(entry);
    GENERAL_NAMES_free(names);
    return done;
}

static int set_serial_number(X509 *certificate) {
    uint8_t bytes[8];
    uint64_t number = 0;
    if (!weir_random(bytes, sizeof bytes)) return 0;
    memcpy(&number, bytes, sizeof bytes);
    return ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), number >> 1 | 1) == 1;
}

static int fill(
    X509 *certificate,
    const struct weir_certificate *content,
    const char *issuer_name,
    EVP_PKEY *subject,
    EVP_PKEY *issuer
) {
    const char *constraints = content->is_authority ? "critical,CA:TRUE,pathlen:0" : "critical,CA:FALSE";
    const char *usage = content->is_authority ? "critical,keyCertSign" : "critical,digitalSignature";
    return X509_set_version(certificate, X509_VERSION_3) == 1 && set_serial_number(certificate)
        && ASN1_TIME_set(X509_getm_notBefore(certificate), content->not_before)
        && ASN1_TIME_set(X509_getm_notAfter(certificate), content->not_after)
        && set_common_name(X509_get_subject_name(certificate), content->name)
        && set_common_name(X509_get_issuer_name(certificate), issuer_name)
        && X509_set_pubkey(certificate, subject) == 1 && add_extension(certificate, NID_basic_constraints, constraints)
        && add_extension(certificate, NID_key_usage, usage)
        && (content->is_authority || add_extension(certificate, NID_ext_key_usage, "serverAuth,clientAuth"))
        && add_uri(certificate, content->name) && X509_sign(certificate, issuer, NULL) > 0;
}

size_t weir_make_certificate(
    const struct weir_certificate *content,
    const char *issuer_name,
    const uint8_t *issuer_key,
    uint8_t *der,
    size_t limit
) {
    EVP_PKEY *subject = public_key_of(content->public_key);
    EVP_PKEY *issuer = private_key_of(issuer_key);
    X509 *certificate = X509_new();
    size_t written = 0;
    if (subject && issuer && certificate && fill(certificate, content, issuer_name, subject, issuer)) {
        int count = i2d_X509(certificate, NULL);
        if (count > 0 && (size_t)count <= limit) written = (size_t)i2d_X509(certificate, &der);
    }
    X509_free(certificate);
    EVP_PKEY_free(issuer);
    EVP_PKEY_free(subject);
    return written;
}

/* Parses a certificate. Returns NULL unless the input is exactly one certificate. */
static X509 *certificate_of(const uint8_t *der, size_t count) {
    const uint8_t *end = der;
    X509 *certificate = count <= LONG_MAX ? d2i_X509(NULL, &end, (long)count) : NULL;
    if (!certificate || end == der + count) return certificate;
    X509_free(certificate);
    return NULL;
}

static int read_time(const ASN1_TIME *time, int64_t *seconds) {
    struct tm parts;
    ASN1_TIME *epoch = ASN1_TIME_set(NULL, 0);
    int days = 0, rest = 0;
    int done = epoch && ASN1_TIME_to_tm(time, &parts) == 1 && ASN1_TIME_diff(&days, &rest, epoch, time) == 1;
    ASN1_TIME_free(epoch);
    *seconds = (int64_t)days * 86400 + rest;
    return done;
}

static int read_uri(X509 *certificate, char *name) {
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    int done = 0;
    if (names && sk_GENERAL_NAME_num(names) == 1) {
        const GENERAL_NAME *entry = sk_GENERAL_NAME_value(names, 0);
        if (entry->type == GEN_URI) {
            int count = ASN1_STRING_length(entry->d.uniformResourceIdentifier);
            const unsigned char *text = ASN1_STRING_get0_data(entry->d.uniformResourceIdentifier);
            if (count > 0 && count < WEIR_NAME_BYTES && !memchr(text, 0, (size_t)count)) {
                memcpy(name, text, (size_t)count);
                name[count] = 0;
                done = 1;
            }
        }
    }
    GENERAL_NAMES_free(names);
    return done;
}

int weir_read_certificate(const uint8_t *der, size_t count, struct weir_certificate *content) {
    X509 *certificate = certificate_of(der, count);
    int done = certificate && raw_public_key(X509_get0_pubkey(certificate), content->public_key)
        && read_time(X509_get0_notBefore(certificate), &content->not_before)
        && read_time(X509_get0_notAfter(certificate), &content->not_after) && read_uri(certificate, content->name);
    if (done) {
        /* An extension that libcrypto cannot interpret makes the whole certificate invalid. */
        uint32_t flags = X509_get_extension_flags(certificate);
        content->is_authority = (flags & EXFLAG_CA) != 0;
        done = !(flags & (EXFLAG_INVALID | EXFLAG_CRITICAL));
    }
    X509_free(certificate);
    return done;
}

int weir_is_issued_by(const uint8_t *der, size_t count, const uint8_t *authority_key) {
    X509 *certificate = certificate_of(der, count);
    EVP_PKEY *key = public_key_of(authority_key);
    int is_issued = certificate && key && X509_verify(certificate, key) == 1;
    EVP_PKEY_free(key);
    X509_free(certificate);
    return is_issued;
}
