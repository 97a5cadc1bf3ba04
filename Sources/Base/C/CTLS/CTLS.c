#include "CTLS.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

struct weir_tls_connection {
    SSL *ssl;
    weir_tls_callbacks callbacks;
};

// OpenSSL would free its global state in exit(), while event loops may still be using it.
__attribute__((constructor)) static void keep_library_at_exit(void) { OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL); }

// MARK: Errors

static weir_tls_error classify(unsigned long error) {
    if (ERR_GET_LIB(error) != ERR_LIB_SSL) return weir_tls_other_error;
    switch (ERR_GET_REASON(error)) {
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE: return weir_tls_no_certificate;
    case SSL_R_CERTIFICATE_VERIFY_FAILED: return weir_tls_untrusted_certificate;
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED: return weir_tls_certificate_refused_by_peer;
    case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_HTTP_REQUEST: return weir_tls_unsupported_protocol;
    default: return weir_tls_other_error;
    }
}

weir_tls_error weir_tls_take_error(char *text, size_t capacity) {
    unsigned long first = ERR_peek_error();
    const char *reason = ERR_SYSTEM_ERROR(first) ? strerror(ERR_GET_REASON(first)) : ERR_reason_error_string(first);
    snprintf(text, capacity, "%s", reason ? reason : "unknown TLS error");
    weir_tls_error kind = classify(ERR_peek_last_error());
    ERR_clear_error();
    return kind;
}

// MARK: Contexts

// Without this callback, OpenSSL asks on the terminal for the password of an encrypted key.
static int refuse_password(char *buffer, int size, int is_writing, void *user) { return -1; }

weir_tls_context *weir_tls_context_new(bool is_server, int minimum_version, int maximum_version) {
    ERR_clear_error();
    SSL_CTX *context = SSL_CTX_new(is_server ? TLS_server_method() : TLS_client_method());
    if (!context) return NULL;
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    SSL_CTX_set_default_passwd_cb(context, refuse_password);
    // AES-128 comes first because it is the fastest of the three.
    const char *suites = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256";
    if (SSL_CTX_set_min_proto_version(context, minimum_version) && SSL_CTX_set_max_proto_version(context, maximum_version)
        && SSL_CTX_set_ciphersuites(context, suites)) {
        return context;
    }
    SSL_CTX_free(context);
    return NULL;
}

void weir_tls_context_free(weir_tls_context *context) { SSL_CTX_free(context); }

bool weir_tls_context_add_certificate(weir_tls_context *context, const uint8_t *der, size_t count) {
    X509 *certificate = d2i_X509(NULL, &der, (long)count);
    if (!certificate) return false;
    bool is_added = SSL_CTX_get0_certificate(context) ? SSL_CTX_add1_chain_cert(context, certificate) == 1
                                                      : SSL_CTX_use_certificate(context, certificate) == 1;
    X509_free(certificate);
    return is_added;
}

bool weir_tls_context_use_key(weir_tls_context *context, const uint8_t *der, size_t count) {
    EVP_PKEY *key = d2i_AutoPrivateKey(NULL, &der, (long)count);
    bool is_used = key && SSL_CTX_use_PrivateKey(context, key) == 1 && SSL_CTX_check_private_key(context) == 1;
    EVP_PKEY_free(key);
    return is_used;
}

bool weir_tls_context_use_pem_files(weir_tls_context *context, const char *chain_path, const char *key_path) {
    return SSL_CTX_use_certificate_chain_file(context, chain_path) == 1
        && SSL_CTX_use_PrivateKey_file(context, key_path, SSL_FILETYPE_PEM) == 1 && SSL_CTX_check_private_key(context) == 1;
}

size_t weir_tls_context_channel_binding(weir_tls_context *context, uint8_t *hash) {
    X509 *certificate = SSL_CTX_get0_certificate(context);
    int algorithm = NID_undef;
    if (!certificate || !OBJ_find_sigid_algs(X509_get_signature_nid(certificate), &algorithm, NULL)) return 0;
    if (algorithm == NID_undef) return 0;
    const EVP_MD *digest = algorithm == NID_md5 || algorithm == NID_sha1 ? EVP_sha256() : EVP_get_digestbynid(algorithm);
    unsigned count = 0;
    return digest && X509_digest(certificate, digest, hash, &count) == 1 ? count : 0;
}

bool weir_tls_context_trust(weir_tls_context *context, const char *path) {
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    if (!path) return SSL_CTX_set_default_verify_paths(context) == 1;
    struct stat status;
    bool is_directory = stat(path, &status) == 0 && S_ISDIR(status.st_mode);
    return SSL_CTX_load_verify_locations(context, is_directory ? NULL : path, is_directory ? path : NULL) == 1;
}

static int verify_by_callback(X509_STORE_CTX *store, void *unused) {
    SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    weir_tls_connection *connection = SSL_get_app_data(ssl);
    // The untrusted certificates are the whole chain that the peer sent, and the first is the peer's own.
    STACK_OF(X509) *chain = X509_STORE_CTX_get0_untrusted(store);
    uint8_t *leaf = NULL, *issuer = NULL;
    int leaf_count = i2d_X509(X509_STORE_CTX_get0_cert(store), &leaf);
    int issuer_count = sk_X509_num(chain) > 1 ? i2d_X509(sk_X509_value(chain, 1), &issuer) : 0;
    bool is_accepted = leaf_count > 0 && issuer_count >= 0
        && connection->callbacks.verify(connection->callbacks.owner, leaf, (size_t)leaf_count, issuer, (size_t)issuer_count);
    OPENSSL_free(leaf);
    OPENSSL_free(issuer);
    if (!is_accepted) X509_STORE_CTX_set_error(store, X509_V_ERR_CERT_REJECTED);
    return is_accepted;
}

bool weir_tls_context_verify_by_callback(weir_tls_context *context, bool requires_certificate) {
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | (requires_certificate ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0), NULL);
    SSL_CTX_set_cert_verify_callback(context, verify_by_callback, NULL);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    return SSL_CTX_set_num_tickets(context, 0) == 1 && SSL_CTX_set1_sigalgs_list(context, "ed25519") == 1;
}

// MARK: Transport

static int transport_read(BIO *transport, char *bytes, size_t capacity, size_t *count) {
    weir_tls_connection *connection = BIO_get_data(transport);
    BIO_clear_retry_flags(transport);
    *count = connection->callbacks.read(connection->callbacks.owner, bytes, capacity);
    if (*count == 0) BIO_set_retry_read(transport);
    return *count > 0;
}

static int transport_write(BIO *transport, const char *bytes, size_t count, size_t *written) {
    weir_tls_connection *connection = BIO_get_data(transport);
    BIO_clear_retry_flags(transport);
    connection->callbacks.write(connection->callbacks.owner, bytes, count);
    *written = count;
    return 1;
}

static long transport_control(BIO *transport, int command, long number, void *pointer) { return command == BIO_CTRL_FLUSH; }

static BIO_METHOD *transport_method;

static void make_transport_method(void) {
    transport_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "weir");
    if (!transport_method) return;
    BIO_meth_set_read_ex(transport_method, transport_read);
    BIO_meth_set_write_ex(transport_method, transport_write);
    BIO_meth_set_ctrl(transport_method, transport_control);
}

// MARK: Connections

weir_tls_connection *weir_tls_new(weir_tls_context *context, weir_tls_callbacks callbacks, const char *server_name) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, make_transport_method);
    ERR_clear_error();
    weir_tls_connection *connection = malloc(sizeof *connection);
    SSL *ssl = SSL_new(context);
    BIO *transport = transport_method ? BIO_new(transport_method) : NULL;
    if (!connection || !ssl || !transport || (server_name && SSL_set_tlsext_host_name(ssl, server_name) != 1)) {
        BIO_free(transport);
        SSL_free(ssl);
        free(connection);
        return NULL;
    }
    *connection = (weir_tls_connection){.ssl = ssl, .callbacks = callbacks};
    BIO_set_data(transport, connection);
    BIO_set_init(transport, 1);
    SSL_set_bio(ssl, transport, transport);
    SSL_set_app_data(ssl, connection);
    if (SSL_is_server(ssl)) SSL_set_accept_state(ssl); else SSL_set_connect_state(ssl);
    return connection;
}

void weir_tls_free(weir_tls_connection *connection) {
    SSL_free(connection->ssl);
    free(connection);
}

// SSL_get_error reads this thread's error queue, so every operation starts with an empty one.
static void clear_errors(void) {
    if (ERR_peek_error() != 0) ERR_clear_error();
}

static weir_tls_status status_of(weir_tls_connection *connection, int result) {
    if (result == 1) return weir_tls_done;
    switch (SSL_get_error(connection->ssl, result)) {
    case SSL_ERROR_WANT_READ: return weir_tls_needs_input;
    case SSL_ERROR_ZERO_RETURN: return weir_tls_closed;
    default: return weir_tls_failed;
    }
}

weir_tls_status weir_tls_handshake(weir_tls_connection *connection) {
    clear_errors();
    return status_of(connection, SSL_do_handshake(connection->ssl));
}

weir_tls_status weir_tls_read(weir_tls_connection *connection, void *bytes, size_t capacity, size_t *count) {
    clear_errors();
    *count = 0;
    return status_of(connection, SSL_read_ex(connection->ssl, bytes, capacity, count));
}

weir_tls_status weir_tls_write(weir_tls_connection *connection, const void *bytes, size_t count) {
    clear_errors();
    size_t written = 0;
    return status_of(connection, SSL_write_ex(connection->ssl, bytes, count, &written));
}

void weir_tls_shut_down(weir_tls_connection *connection) {
    SSL_shutdown(connection->ssl);
    clear_errors();
}

bool weir_tls_peer_matches(weir_tls_connection *connection, const char *host, const char *address) {
    X509 *certificate = SSL_get0_peer_certificate(connection->ssl);
    if (!certificate) return false;
    return (host && X509_check_host(certificate, host, 0, 0, NULL) == 1)
        || (address && X509_check_ip_asc(certificate, address, 0) == 1);
}
