internal import ConnectorKit
internal import ObjectStorage
internal import Platform

/// The blocking requests with which a stream finds out what has become of an object.
extension FollowedObjects {
    /// The cause of the error with which a read gives up a version, whose successor the next listing shows.
    struct Superseded: Error {}

    private static let pollMilliseconds: Int64 = 500

    /// Returns up to `count` bytes of an object's text, after decompression.
    func text(of object: ObjectBookmark, at offset: Int64, count: Int) throws(ConnectorError) -> [UInt8] {
        let (readAhead, split, block) = (ReadAhead(), object.split(from: offset), SourceBlock(capacity: count))
        (readAhead.isSampling, block.keepsHoles) = (true, true)
        readAhead.expect([split])
        return try readAhead.run { () throws(ConnectorError) in
            let reader: any SourceReader = try self.files.makeReader(for: split, framing: .stream)
            defer { reader.close() }
            _ = try reader.poll(into: block)
            return unsafe Array(UnsafeRawBufferPointer(start: block.base, count: min(block.count, count)))
        }
    }

    /// Returns if an object is unchanged until the deadline, and otherwise throws, usually with ``Superseded``.
    func awaitWriter(of object: ObjectBookmark, until deadline: ContinuousClock.Instant) throws(ConnectorError) {
        guard let url = ObjectURL(object.path) else { return }
        while true {
            let current: ObjectVersion? = try self.input.stores.store(for: url).head(url.key).wait()
            // A file may have been renamed, whereas an object is gone.
            if current == nil, !object.grows, !self.files.allowsPartial { throw object.loss }
            guard current?.splitVersion == object.version, ConnectorCaller.current?.isCancelled() != true else {
                throw ConnectorError(.user, retry: .never, object.loss.message, cause: Superseded())
            }
            guard .current < deadline else { return }
            Wakeup().wait(milliseconds: Self.pollMilliseconds)
        }
    }
}
