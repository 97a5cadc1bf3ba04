/// The address of an object or a prefix in a bucket, on a web server or on a local disk.
package struct ObjectURL: Hashable, Sendable, CustomStringConvertible {
    package enum Scheme: String, Sendable {
        case s3, http, https, file
        case gs, gcs, abfs, abfss, az, hdfs, webhdfs, ftp, sftp

        /// Whether Python's package fsspec provides the store.
        package var needsPython: Bool { ![.s3, .http, .https, .file].contains(self) }

        /// Whether a file is visible while it is being written, unlike an object of a bucket.
        package var listsUnfinishedFiles: Bool { [.hdfs, .webhdfs, .ftp, .sftp].contains(self) }
    }

    package let scheme: Scheme

    /// The name of the bucket, or the authority of a web server, which is validated when the store is opened.
    package let bucket: String

    /// The text after the bucket and its slash.
    ///
    /// The key of a bucket is literal. The key of a web server is percent-encoded, and includes the query.
    package var key: String

    /// Parses a remote URL, or returns nil for any other text; `s3a` and `s3n` are Hadoop's names for `s3`.
    package init?(_ text: String) {
        let name = text.utf8.prefix { $0 != UInt8(ascii: ":") }
        let word = String(decoding: name.prefix(8), as: UTF8.self).lowercased()
        guard let scheme = Scheme(rawValue: word == "s3a" || word == "s3n" ? "s3" : word), scheme != .file,
            text.utf8.dropFirst(name.count).starts(with: "://".utf8)
        else { return nil }
        let rest = text.utf8.dropFirst(name.count + 3)
        let bucket = rest.prefix {
            $0 != UInt8(ascii: "/") && (scheme == .s3 || scheme.needsPython || $0 != UInt8(ascii: "?"))
        }
        let key = rest.dropFirst(bucket.count)
        self.scheme = scheme
        self.bucket = String(decoding: bucket, as: UTF8.self)
        self.key = String(decoding: key.dropFirst(key.first == UInt8(ascii: "/") ? 1 : 0), as: UTF8.self)
    }

    /// Creates the address of a local file, whose key is its path.
    package init(localPath: String) { (self.scheme, self.bucket, self.key) = (.file, "", localPath) }

    package var isWeb: Bool { self.scheme == .http || self.scheme == .https }

    /// The key with a final slash, so that the prefix `out` does not match `out2`; it is empty for a whole bucket.
    package var folderPrefix: String {
        self.key.isEmpty || self.key.utf8.last == UInt8(ascii: "/") ? self.key : self.key + "/"
    }

    package func with(key: String) -> ObjectURL {
        var url = self
        url.key = key
        return url
    }

    /// The complete URL, which may contain a secret.
    package var text: String {
        self.scheme == .file ? self.key : "\(self.scheme.rawValue)://\(self.bucket)/\(self.key)"
    }

    /// The URL without a login, and without the query of a web server.
    package var description: String {
        guard self.scheme != .file else { return self.key }
        // In Azure's addresses, the name before the @ is that of a container.
        guard ![.abfs, .abfss].contains(self.scheme) || self.bucket.contains(":") else { return self.text }
        let key = self.isWeb ? String(self.key.prefix { $0 != "?" }) : self.key
        return "\(self.scheme.rawValue)://\(self.bucket.split(separator: "@").last ?? "")/\(key)"
    }
}
