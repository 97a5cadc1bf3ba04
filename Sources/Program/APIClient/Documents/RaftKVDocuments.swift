/// The election timeout and heartbeat interval of a Raft key-value group, in milliseconds.
package struct GroupTimesDocument: Codable, Sendable {
    package static let fields = ["electionTimeout", "heartbeatInterval"]

    package let electionTimeout: UInt32?
    package let heartbeatInterval: UInt32?

    package init(electionTimeout: UInt32?, heartbeatInterval: UInt32?) {
        self.electionTimeout = electionTimeout
        self.heartbeatInterval = heartbeatInterval
    }
}

/// A page of the entries in a Raft key-value group.
package struct KeyPageDocument: Codable, Sendable {
    package struct Item: Codable, Sendable {
        /// The key, percent-encoded as in the path of a request.
        package let key: String

        /// The value if it is valid UTF-8.
        ///
        /// Otherwise, the value is in ``base64``.
        package let value: String?
        package let base64: String?
        package let version: UInt64

        package init(key: String, value: String?, base64: String?, version: UInt64) {
            self.key = key
            self.value = value
            self.base64 = base64
            self.version = version
        }
    }

    package let items: [Item]

    /// The `after` query parameter for requesting the next page, or nil on the last page.
    package let next: String?

    package init(items: [Item], next: String?) {
        self.items = items
        self.next = next
    }
}
