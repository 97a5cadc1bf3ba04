/// The response to `GET /v1/data`, which gives the size of each space (namespace) in the transactional store.
package struct DataSizesDocument: Codable, Sendable {
    package struct Space: Codable, Sendable {
        package let name: String
        package let rows: Int
        package let items: Int
        package let bytes: Int

        package init(name: String, rows: Int, items: Int, bytes: Int) {
            self.name = name
            self.rows = rows
            self.items = items
            self.bytes = bytes
        }
    }

    package let spaces: [Space]
    package let bytes: Int

    package init(spaces: [Space], bytes: Int) {
        self.spaces = spaces
        self.bytes = bytes
    }
}

/// The response to removing a space (namespace) from the store, which gives its size in bytes.
package struct RemovalDocument: Codable, Sendable {
    package let bytes: Int64

    package init(bytes: Int64) {
        self.bytes = bytes
    }
}

/// The version at which a write was committed.
package struct VersionDocument: Codable, Sendable {
    package let version: UInt64

    package init(version: UInt64) {
        self.version = version
    }
}

/// The number of dead letters that were redelivered.
package struct RedeliveryDocument: Codable, Sendable {
    package let sent: Int

    package init(sent: Int) {
        self.sent = sent
    }
}
