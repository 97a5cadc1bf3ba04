internal import Engine

/// A message that holds everything a node sends to one peer in a single replication step.
package struct EventualMessage: Hashable, Sendable {
    enum Body: Hashable, Sendable {
        /// A heartbeat, which carries a combined digest of the buckets that both nodes replicate.
        case summary(digest: UInt64, isWatching: Bool)

        /// The digest of each bucket range, sent in reply to a summary whose digest does not match.
        case ranges([UInt64])

        /// The digest of one bucket, sent for each bucket in a range whose digest does not match.
        case digest(bucket: Int, UInt64)

        /// A handoff request, which asks a bucket's owner to pull the bucket from the sender.
        case offer(bucket: Int)
        case pull(bucket: Int, known: DotSet, ticket: UInt64)

        /// One page of the reply to a pull request for a bucket.
        ///
        /// If `handoff` is not 0, an owner of the bucket acknowledges the handoff after the last page.
        case page(ShardDelta, ticket: UInt64, handoff: UInt64)
        case acknowledgement(bucket: Int, handoff: UInt64)

        /// The sender's latest writes, which are sent once and not acknowledged.
        case push(ShardDelta)
        case fetch(HashedKey, known: [Dot], request: UInt64)
        case fetched(ShardDelta, request: UInt64)
    }

    struct Section: Hashable, Sendable {
        let collection: EventualCollection
        var body: Body
    }

    private static let version: UInt64 = 1

    /// The sender's hybrid logical clock, which is an upper bound on the timestamps of the sender's cells.
    var stamp: UInt64
    var sections: [Section]

    init(stamp: UInt64, sections: [Section]) { (self.stamp, self.sections) = (stamp, sections) }

    package func encoded(now: Int64) -> [UInt8] {
        var writer = CompactWriter()
        writer.write(Self.version)
        writer.write(self.stamp)
        var previous: EventualCollection?
        for section in self.sections {
            writer.write(flag: section.collection != previous)
            if section.collection != previous { writer.write(section.collection) }
            previous = section.collection
            Self.write(section.body, to: &writer, now: now)
        }
        return writer.bytes
    }

    package init(_ bytes: [UInt8], now: Int64) throws(UnreadableBytes) {
        var reader = CompactReader(bytes)
        guard try reader.read() == Self.version else { throw UnreadableBytes() }
        self.init(stamp: try reader.readNumber(), sections: [])
        while !reader.isAtEnd {
            guard let collection = try reader.readFlag() ? try reader.readCollection() : self.sections.last?.collection
            else { throw UnreadableBytes() }
            self.sections.append(Section(collection: collection, body: try Self.readBody(&reader, now: now)))
        }
    }

    private static func write(_ body: Body, to writer: inout CompactWriter, now: Int64) {
        switch body {
        case .summary(let digest, let isWatching):
            for number in [0, digest, isWatching ? 1 : 0] { writer.write(number) }
        case .ranges(let digests): for number in [1] + digests { writer.write(number) }
        case .digest(let bucket, let digest): for number in [2, UInt64(bucket), digest] { writer.write(number) }
        case .offer(let bucket): for number in [3, UInt64(bucket)] { writer.write(number) }
        case .pull(let bucket, let known, let ticket):
            for number in [4, UInt64(bucket), ticket] { writer.write(number) }
            writer.write(known)
        case .page(let delta, let ticket, let handoff):
            for number in [5, ticket, handoff] { writer.write(number) }
            writer.write(delta, now: now)
        case .acknowledgement(let bucket, let handoff):
            for number in [6, UInt64(bucket), handoff] { writer.write(number) }
        case .push(let delta):
            writer.write(7)
            writer.write(delta, now: now)
        case .fetch(let key, let known, let request):
            for number in [8, request, UInt64(known.count)] { writer.write(number) }
            for dot in known { writer.write(dot) }
            writer.write(bytes: key.bytes)
        case .fetched(let delta, let request):
            for number in [9, request] { writer.write(number) }
            writer.write(delta, now: now)
        }
    }

    private static func readBody(_ reader: inout CompactReader, now: Int64) throws(UnreadableBytes) -> Body {
        switch try reader.read() {
        case 0: return .summary(digest: try reader.read(), isWatching: try reader.readFlag())
        case 1:
            var digests: [UInt64] = []
            for _ in 0..<EventualReplica.rangeCount { digests.append(try reader.read()) }
            return .ranges(digests)
        case 2: return .digest(bucket: try reader.readBucket(), try reader.read())
        case 3: return .offer(bucket: try reader.readBucket())
        case 4:
            let (bucket, ticket) = (try reader.readBucket(), try reader.read())
            return .pull(bucket: bucket, known: try reader.readDots(), ticket: ticket)
        case 5:
            let (ticket, handoff) = (try reader.read(), try reader.read())
            return .page(try reader.readDelta(now: now), ticket: ticket, handoff: handoff)
        case 6: return .acknowledgement(bucket: try reader.readBucket(), handoff: try reader.read())
        case 7: return .push(try reader.readDelta(now: now))
        case 8:
            let request = try reader.read()
            let known = try reader.readArray { reader throws(UnreadableBytes) in try reader.readDot() }
            return .fetch(try reader.readKey(), known: known, request: request)
        case 9:
            let request = try reader.read()
            return .fetched(try reader.readDelta(now: now), request: request)
        default: throw UnreadableBytes()
        }
    }
}
