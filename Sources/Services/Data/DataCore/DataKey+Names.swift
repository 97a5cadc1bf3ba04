/// The store keys of the named maps, queues and locks that programs use.
extension DataKey {
    /// Creates the key of a map entry.
    ///
    /// `key` must use the key encoding of ``ValueCodec``.
    package init?(map name: String, _ key: some Collection<UInt8>) { self.init(Self.space(ofMap: name), key) }

    /// Creates the key of a program's queue.
    package init?(queue name: String) { self.init(KeySpace.queue.name(of: name), []) }

    /// Creates the key of the queue for items that have exhausted their delivery attempts.
    package init?(failuresOf name: String) { self.init(KeySpace.queueFailures.name(of: name), []) }

    /// Creates the key of a lock.
    ///
    /// The row exists while the lock is held, and its value names the holder.
    package init?(lock name: String) { self.init(KeySpace.lock.name(of: name), []) }

    package static func space(ofMap name: String) -> String { KeySpace.map.name(of: name) }

    var isOfMap: Bool { KeySpace.map.contains(self.space) }
}
