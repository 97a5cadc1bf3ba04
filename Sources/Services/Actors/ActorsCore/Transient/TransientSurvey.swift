internal import DequeModule
internal import Engine
internal import WireFormat

/// A report on transient actors.
///
/// It is collected from the nodes that host them, because the log has no record of them.
package struct TransientSurvey: Hashable, Sendable {
    /// The request that is sent to the nodes.
    package struct Request: Hashable, Sendable {
        /// The program to report on, or nil for all programs.
        package var program: String?

        /// The actor type whose instances are listed.
        ///
        /// The counts cover all types regardless of this setting.
        package var type: String?

        /// The key of the only actor to list, if set.
        package var key: [UInt8]?

        /// Whether to include the actors' states.
        ///
        /// Including states reduces the number of actors that can be listed.
        package var showsStates: Bool

        package init(program: String?, type: String? = nil, key: [UInt8]? = nil, showsStates: Bool = false) {
            (self.program, self.type, self.key, self.showsStates) = (program, type, key, showsStates)
        }
    }

    package struct Member: Hashable, Sendable {
        /// The actor's key, which is empty for a singleton.
        package let key: [UInt8]

        /// The actor's state, which is empty if it was not requested or the actor has not started.
        package let state: [UInt8]
        package let messageCount: Int
        package let node: UInt32
    }

    /// The counts, one for each shard and type.
    package private(set) var counts: [ActorCensus.Count] = []
    package private(set) var members: [Member] = []

    /// Whether all matching actors are listed.
    package private(set) var isComplete = true

    /// The maximum total size of the keys and states that one node reports, across all of its shards.
    private static let bytesLimit = 16 << 20
    private static let shownLimit = 500

    package init() {}

    package mutating func add(_ other: TransientSurvey) {
        self.counts += other.counts
        self.members += other.members
        self.isComplete = self.isComplete && other.isComplete
    }

    /// Merges the encoded responses of several nodes.
    package init(replies: [[UInt8]]) {
        for reply in replies {
            var reader = MessageReader(reply)
            if let survey = try? TransientSurvey(from: &reader) { self.add(survey) }
        }
    }

    fileprivate init(_ request: Request, of actors: borrowing TransientActors, coming: [[UInt8]]) {
        let (program, types, shardCount) = (actors.program, actors.types, actors.shard.setting.shardCount)
        var messages = actors.shard.messageCounts(with: coming)
        for (actor, resident) in actors.residents where !resident.backlog.isEmpty {
            messages[actor, default: 0] += resident.backlog.count
        }
        var counts = types.map { ActorCensus.Count(program: program, type: $0.name) }
        let (listed, node) = (types.firstIndex { $0.name == request.type }, actors.shard.homes.itself)
        var (members, byteCount, isComplete) = ([Member](), 0, true)
        func note(_ actor: TransientID, exists: Bool, _ messageCount: Int) {
            counts[actor.type].actorCount += exists ? 1 : 0
            counts[actor.type].messageCount += messageCount
            guard actor.type == listed, request.key.map({ $0 == actor.key }) ?? true else { return }
            isComplete =
                byteCount < Self.bytesLimit / shardCount && (!request.showsStates || members.count < Self.shownLimit)
            guard isComplete else { return }
            let state = request.showsStates ? actors.shard.state(of: actor) : nil
            let member = Member(key: actor.key, state: state ?? [], messageCount: messageCount, node: node)
            byteCount += member.key.count + member.state.count + MemoryLayout<Member>.size
            members.append(member)
        }
        actors.shard.forEachActor { note($0, exists: true, messages.removeValue(forKey: $0) ?? 0) }
        for (actor, count) in messages.sorted(by: { TransientID.precedes($0.key, $1.key) }) {
            note(actor, exists: false, count)
        }
        self.counts = zip(types, counts).filter { !$0.0.isDurable }.map(\.1)
        (self.members, self.isComplete) = (members, isComplete)
    }
}

extension TransientActors {
    /// Builds a report on the shard's actors by scanning every actor and message.
    ///
    /// `coming` holds the batches that the shard is about to receive.
    package func survey(_ request: TransientSurvey.Request, coming: [[UInt8]]) -> TransientSurvey {
        TransientSurvey(request, of: self, coming: coming)
    }
}

// MARK: Encoding

extension TransientSurvey.Request {
    package var encoded: [UInt8] {
        var writer = MessageWriter()
        for name in [self.program, self.type] { writer.write(name) { name, writer in writer.write(name) } }
        writer.write(self.key) { key, writer in writer.write(key) }
        writer.write(self.showsStates)
        return writer.bytes
    }

    package init?(_ bytes: [UInt8]) {
        var reader = MessageReader(bytes)
        do throws(MessageError) {
            try self.init(
                program: reader.readOptional { reader throws(MessageError) in try reader.readText() },
                type: reader.readOptional { reader throws(MessageError) in try reader.readText() },
                key: reader.readOptional { reader throws(MessageError) in try reader.readBytes() },
                showsStates: reader.readFlag()
            )
            try reader.end()
        } catch {
            return nil
        }
    }
}

extension TransientSurvey {
    package var encoded: [UInt8] {
        var writer = MessageWriter()
        writer.write(self.counts) { count, writer in
            writer.write(count.program)
            writer.write(count.type)
            writer.write(UInt32(clamping: count.actorCount))
            writer.write(UInt32(clamping: count.messageCount))
        }
        writer.write(self.members) { member, writer in
            writer.write(member.key)
            writer.write(member.state)
            writer.write(UInt32(clamping: member.messageCount))
            writer.write(member.node)
        }
        writer.write(self.isComplete)
        return writer.bytes
    }

    private init(from reader: inout MessageReader) throws(MessageError) {
        self.counts = try reader.readArray { reader throws(MessageError) in
            try ActorCensus.Count(
                program: reader.readText(),
                type: reader.readText(),
                actorCount: Int(reader.read(UInt32.self)),
                messageCount: Int(reader.read(UInt32.self))
            )
        }
        self.members = try reader.readArray { reader throws(MessageError) in
            try Member(
                key: reader.readBytes(),
                state: reader.readBytes(),
                messageCount: Int(reader.read(UInt32.self)),
                node: reader.read()
            )
        }
        self.isComplete = try reader.readFlag()
    }
}
