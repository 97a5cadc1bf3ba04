// The part of OpenSSL's libssl that Weir uses. A connection performs no I/O: it reads and writes through callbacks.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#pragma clang assume_nonnull begin

typedef struct ssl_ctx_st weir_tls_context;
typedef struct weir_tls_connection weir_tls_connection;

typedef enum __attribute__((enum_extensibility(closed))) {
    weir_tls_done,
    weir_tls_needs_input,
    /// The peer has sent close_notify.
    weir_tls_closed,
    weir_tls_failed,
} weir_tls_status;

typedef enum __attribute__((enum_extensibility(closed))) {
    weir_tls_other_error,
    weir_tls_no_certificate,
    weir_tls_untrusted_certificate,
    weir_tls_certificate_refused_by_peer,
    weir_tls_unsupported_protocol,
} weir_tls_error;

typedef struct {
    void *owner;
    /// Copies at most `capacity` bytes of ciphertext that the peer has sent, and returns their number.
    size_t (*read)(void *owner, void *bytes, size_t capacity);
    /// Receives ciphertext to send to the peer.
    void (*write)(void *owner, const void *bytes, size_t count);
    /// Verifies the peer's certificate and the one after it, in DER. `issuer` is null if the peer sent only one.
    bool (*verify)(void *owner, const uint8_t *leaf, size_t leaf_count, const uint8_t *_Nullable issuer, size_t issuer_count);
} weir_tls_callbacks;

/// Classifies the latest error on this thread, describes it in `text`, and clears it.
weir_tls_error weir_tls_take_error(char *text, size_t capacity);

/// The versions are protocol numbers: 0x0304 is TLS 1.3.
weir_tls_context *_Nullable weir_tls_context_new(bool is_server, int minimum_version, int maximum_version);
void weir_tls_context_free(weir_tls_context *context);

/// The first certificate is the context's own, and later ones form its chain.
bool weir_tls_context_add_certificate(weir_tls_context *context, const uint8_t *der, size_t count);
bool weir_tls_context_use_key(weir_tls_context *context, const uint8_t *der, size_t count);
bool weir_tls_context_use_pem_files(weir_tls_context *context, const char *chain_path, const char *key_path);

/// Writes the `tls-server-end-point` channel binding (RFC 5929), of at most 64 bytes, and returns its length.
/// The length is 0 if the certificate's signature algorithm has no hash function.
size_t weir_tls_context_channel_binding(weir_tls_context *context, uint8_t *hash);

/// Verifies peers against a PEM file or a directory of such files; null selects the system's authorities.
bool weir_tls_context_trust(weir_tls_context *context, const char *_Nullable path);

/// Verifies peers with the `verify` callback, allows only Ed25519, and disables resumption, which would bypass it.
bool weir_tls_context_verify_by_callback(weir_tls_context *context, bool requires_certificate);

/// `server_name` is sent as SNI.
weir_tls_connection *_Nullable weir_tls_new(weir_tls_context *context, weir_tls_callbacks callbacks, const char *_Nullable server_name);
void weir_tls_free(weir_tls_connection *connection);

weir_tls_status weir_tls_handshake(weir_tls_connection *connection);
weir_tls_status weir_tls_read(weir_tls_connection *connection, void *bytes, size_t capacity, size_t *count);
weir_tls_status weir_tls_write(weir_tls_connection *connection, const void *bytes, size_t count);

/// Sends close_notify.
void weir_tls_shut_down(weir_tls_connection *connection);

/// Returns whether the peer's certificate was issued for the host name or for the IP address.
bool weir_tls_peer_matches(weir_tls_connection *connection, const char *_Nullable host, const char *_Nullable address);

#pragma clang assume_nonnull end
