package import ObjectStorage

/// The location and schedule of a cluster's backups, as a node's operator has configured them.
package struct BackupSettings: Sendable {
    package let location: ObjectURL

    /// The stores with the node's own credentials.
    package let stores: any ObjectStores
    package var intervalMilliseconds: Int64 = 3_600_000
    package var retainedCount = 24

    package init(location: ObjectURL, stores: any ObjectStores) {
        self.location = location.with(key: location.folderPrefix)
        self.stores = stores
    }
}

extension ObjectURL {
    /// Returns whether a URL is this folder or lies below it, even on a server that resolves `..`.
    package func encloses(_ other: ObjectURL) -> Bool {
        other.scheme == self.scheme && other.bucket == self.bucket
            && other.folderPrefix.utf8.starts(with: self.folderPrefix.utf8)
            && !other.key.utf8.split(separator: UInt8(ascii: "/")).contains { $0.elementsEqual("..".utf8) }
    }
}
