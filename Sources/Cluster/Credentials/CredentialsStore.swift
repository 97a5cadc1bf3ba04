internal import CoreTypes
package import Environment
internal import Platform

/// The keys and certificates of a node, stored in the `credentials` folder of its data directory.
///
/// | file | contents | mode |
/// | --- | --- | --- |
/// | `node-key.der` | the node's private key, PKCS #8 | 0600 |
/// | `authority.der` | the certificate of the cluster's authority | 0600 |
/// | `node.der` | the node's certificate; written last, so its presence means that the set is complete | 0600 |
/// | `authority-key.der` | the authority's private key, on nodes that admit others | 0600 |
/// | `incarnation` | the number of times that the node has started | 0600 |
/// | `join-tokens` | the digests of the tokens that may be redeemed | 0600 |
///
/// Every call may block. It takes a lock that is shared with other processes, because `weir cluster token`, for
/// example, may run at the same time as the node.
package struct CredentialsStore: Sendable {
    package let directory: String

    /// The secret from which the authority's key is derived, so that the key is not stored on the disk.
    package var secret: ClusterSecret?

    /// The maximum size of every file except the token file.
    private static let byteLimit = 4_096

    /// Creates the credentials store in a node's data directory.
    package init(dataDirectory: String) {
        self.directory = "\(dataDirectory)/credentials"
    }

    // MARK: Loading

    /// Returns this node's credentials, or nil if it has none yet.
    ///
    /// If the node has the authority's key and its certificate is due for renewal or has expired, this also renews the
    /// certificate. Times are in milliseconds since 1970.
    package func load(at time: Int64) throws(CredentialsError) -> NodeCredentials? {
        guard let bytes = try self.read("node.der") else { return nil }
        guard let authority = try self.authorityCertificate(), let key = try self.key("node-key.der") else {
            throw .incomplete(directory: self.directory)
        }
        let certificate = try self.checked { () throws(CertificateError) in try authority.read(bytes) }
        if certificate.isRenewalDue(at: time), let holder = try self.loadAuthority() {
            let identity = certificate.identity
            let next = try self.checked { () throws(CertificateError) in
                try holder.certify(key.publicKey, as: identity.id, name: identity.name, at: time)
            }
            return try self.renew(next.bytes, at: time)
        }
        return try self.checked { () throws(CertificateError) in
            try NodeCredentials(authority: authority, certificate: bytes, key: key, at: time)
        }
    }

    /// Returns the cluster's authority, or nil if this node does not have its key and therefore cannot admit other
    /// nodes.
    package func loadAuthority() throws(CredentialsError) -> Authority? {
        guard let key = try self.key("authority-key.der") else {
            guard let secret = self.secret, let certificate = try self.authorityCertificate() else { return nil }
            return secret.authority(of: certificate)
        }
        guard let certificate = try self.authorityCertificate(),
            let authority = Authority(certificate: certificate, key: key)
        else { throw .incomplete(directory: self.directory) }
        return authority
    }

    /// Increments and returns the node's incarnation number, which increases with every run.
    package func beginIncarnation() throws(CredentialsError) -> UInt64 {
        try self.locked { () throws(CredentialsError) in
            let text = try self.read("incarnation").map { String(decoding: $0, as: UTF8.self) } ?? "0"
            guard let last = UInt64(text), last < .max else { throw .damaged("\(self.directory)/incarnation") }
            try self.write(Array(String(last + 1).utf8), to: "incarnation")
            return last + 1
        }
    }

    // MARK: Creating and joining a cluster

    /// Creates the credentials of a new cluster with this node as its first node.
    package func createCluster(name: NodeName, at time: Int64) throws(CredentialsError) -> NodeCredentials {
        try self.locked { () throws(CredentialsError) in
            guard try self.read("node.der") == nil else { throw .alreadyMember(directory: self.directory) }
            let key = PrivateKey.random()
            let first = ReplicaID(node: 1)
            let (authority, certificate) = try self.checked { () throws(CertificateError) in
                let authority = try Authority.make(at: time)
                return (authority, try authority.certify(key.publicKey, as: first, name: name, at: time))
            }
            try self.write(authority.key.encoded, to: "authority-key.der")
            return try self.save(authority.certificate, certificate: certificate.bytes, key: key, at: time)
        }
    }

    /// Returns the key for this node's join request.
    ///
    /// The key stays the same after a crash, because the cluster may already have issued a certificate for it. A node
    /// whose certificate has expired rejoins with its existing key.
    package func joiningKey(at time: Int64) throws(CredentialsError) -> PrivateKey {
        try self.locked { () throws(CredentialsError) in
            guard try self.hasExpired(at: time) else { throw .alreadyMember(directory: self.directory) }
            if let key = try self.key("node-key.der") { return key }
            let key = PrivateKey.random()
            try self.write(key.encoded, to: "node-key.der")
            return key
        }
    }

    /// Stores the certificates that the cluster returned for a request made with ``joiningKey(at:)``.
    package func join(
        _ token: JoinToken,
        authority: [UInt8],
        certificate: [UInt8],
        at time: Int64
    ) throws(CredentialsError) -> NodeCredentials {
        let key = try self.joiningKey(at: time)
        return try self.locked { () throws(CredentialsError) in
            let authority = try self.checked { () throws(CertificateError) in
                try AuthorityCertificate(bytes: authority)
            }
            guard authority.fingerprint == token.authority else { throw .certificate(.otherAuthority) }
            return try self.save(authority, certificate: certificate, key: key, at: time)
        }
    }

    /// Stores the credentials of a node that is not a member yet, and replaces any that an earlier attempt has left.
    package func install(_ own: NodeCredentials, at time: Int64) throws(CredentialsError) {
        _ = try self.locked { () throws(CredentialsError) in
            try self.save(own.authority, certificate: own.certificate.bytes, key: own.key, at: time)
        }
    }

    /// Replaces the node's certificate with the given renewed certificate.
    package func renew(_ certificate: [UInt8], at time: Int64) throws(CredentialsError) -> NodeCredentials {
        try self.locked { () throws(CredentialsError) in
            guard let authority = try self.authorityCertificate(), let key = try self.key("node-key.der") else {
                throw .incomplete(directory: self.directory)
            }
            return try self.save(authority, certificate: certificate, key: key, at: time)
        }
    }

    // MARK: Tokens

    /// Modifies the set of redeemable tokens.
    ///
    /// If `change` throws, the set is unchanged.
    package func changeTokens<Result>(
        _ change: (inout JoinTokens) throws(JoinRefusal) -> Result
    ) throws(CredentialsError) -> Result {
        try self.locked { () throws(CredentialsError) in
            var tokens = JoinTokens()
            if let bytes = try self.read("join-tokens", byteLimit: JoinTokens.byteLimit) {
                guard let text = String(validating: bytes, as: UTF8.self), let found = JoinTokens(text: text) else {
                    throw .damaged("\(self.directory)/join-tokens")
                }
                tokens = found
            }
            let result: Result
            do throws(JoinRefusal) {
                result = try change(&tokens)
            } catch {
                throw .token(error)
            }
            try self.write(Array(tokens.text.utf8), to: "join-tokens")
            return result
        }
    }
}

// MARK: - Files

extension CredentialsStore {
    /// Writes all of a node's credentials, writing the node certificate last.
    private func save(
        _ authority: AuthorityCertificate,
        certificate: [UInt8],
        key: PrivateKey,
        at time: Int64
    ) throws(CredentialsError) -> NodeCredentials {
        let credentials = try self.checked { () throws(CertificateError) in
            try NodeCredentials(authority: authority, certificate: certificate, key: key, at: time)
        }
        try self.write(key.encoded, to: "node-key.der")
        try self.write(authority.bytes, to: "authority.der")
        try self.write(certificate, to: "node.der")
        return credentials
    }

    /// Returns whether this node's certificate is missing or has expired.
    private func hasExpired(at time: Int64) throws(CredentialsError) -> Bool {
        guard let bytes = try self.read("node.der") else { return true }
        guard let authority = try self.authorityCertificate() else {
            throw .incomplete(directory: self.directory)
        }
        return try self.checked { () throws(CertificateError) in try authority.read(bytes) }.validity.upperBound < time
    }

    private func authorityCertificate() throws(CredentialsError) -> AuthorityCertificate? {
        guard let bytes = try self.read("authority.der") else { return nil }
        return try self.checked { () throws(CertificateError) in try AuthorityCertificate(bytes: bytes) }
    }

    private func key(_ name: String) throws(CredentialsError) -> PrivateKey? {
        guard let bytes = try self.read(name) else { return nil }
        guard let key = PrivateKey(encoded: bytes) else { throw .damaged("\(self.directory)/\(name)") }
        return key
    }

    private func read(_ name: String, byteLimit: Int = Self.byteLimit) throws(CredentialsError) -> [UInt8]? {
        do {
            return try WholeFile.read("\(self.directory)/\(name)", byteLimit: byteLimit)
        } catch {
            throw .disk(error)
        }
    }

    private func write(_ bytes: [UInt8], to name: String) throws(CredentialsError) {
        do {
            try WholeFile.write(bytes, to: "\(self.directory)/\(name)")
        } catch {
            throw .disk(error)
        }
    }

    private func checked<Result>(_ body: () throws(CertificateError) -> Result) throws(CredentialsError) -> Result {
        do {
            return try body()
        } catch {
            throw .certificate(error)
        }
    }

    private func locked<Result>(_ body: () throws(CredentialsError) -> Result) throws(CredentialsError) -> Result {
        let lock: DirectoryLock?
        do {
            _ = try PrivateDisk.claim(self.directory)
            lock = try DirectoryLock(self.directory)
        } catch {
            throw .disk(error)
        }
        guard let lock else { throw .locked(directory: self.directory) }
        return try withExtendedLifetime(lock) { () throws(CredentialsError) in try body() }
    }
}

/// An error in reading or writing a node's credentials.
package enum CredentialsError: Error, Hashable, Sendable, CustomStringConvertible {
    case disk(EnvironmentError)
    case certificate(CertificateError)
    case token(JoinRefusal)
    /// A credentials file is corrupt.
    case damaged(String)
    case incomplete(directory: String)
    case alreadyMember(directory: String)
    case locked(directory: String)

    package var description: String {
        switch self {
        case .disk(let error): error.description
        case .certificate(let error): error.description
        case .token(let error): error.description
        case .damaged(let path):
            "cannot read '\(path)': the file is damaged; restore it from a backup, or remove the directory that "
                + "contains it and rejoin the node"
        case .incomplete(let directory):
            "cannot use the credentials in '\(directory)': some of the files are missing; restore them from a backup, "
                + "or remove the directory and rejoin the node"
        case .alreadyMember(let directory):
            "cannot create or join a cluster: the credentials in '\(directory)' show that this node already belongs to "
                + "one; choose another directory with --data"
        case .locked(let directory):
            "cannot change the credentials in '\(directory)': another process has locked them; try again"
        }
    }
}
