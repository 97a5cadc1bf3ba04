/// Where the exact data that programs name are.
extension DataKey {
    /// An entry of a map; `key` is a value as ``ValueCodec`` encodes keys.
    package init?(map name: String, _ key: some Collection<UInt8>) { self.init(Self.space(ofMap: name), key) }

    /// A queue of a program.
    package init?(queue name: String) { self.init(KeySpace.queue.name(of: name), []) }

    /// What was given out too often, and nobody has done.
    package init?(failuresOf name: String) { self.init(KeySpace.queueFailures.name(of: name), []) }

    /// A lock: there while somebody holds it, with a text that says who.
    package init?(lock name: String) { self.init(KeySpace.lock.name(of: name), []) }

    package static func space(ofMap name: String) -> String { KeySpace.map.name(of: name) }

    var isOfMap: Bool { KeySpace.map.contains(self.space) }
}
