internal import DequeModule
internal import Engine
internal import WireFormat

/// A report on transient actors, collected from their nodes because the log does not know them.
package struct TransientSurvey: Hashable, Sendable {
    /// The request that is sent to the nodes.
    package struct Question: Hashable, Sendable {
        /// The program to report on, or nil for all programs.
        package var program: String?

        /// The type whose actors are listed.
        ///
        /// Actors of all types are counted.
        package var type: String?

        /// The key of the only actor to list, if set.
        package var key: [UInt8]?

        /// Whether to include states, which limits the number of actors listed.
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
        package let letterCount: Int
        package let node: UInt32
    }

    /// The counts, one for each shard and type.
    package private(set) var counts: [ActorCensus.Count] = []
    package private(set) var members: [Member] = []

    /// Whether all matching actors are listed.
    package private(set) var isComplete = true

    /// The maximum total size of the keys and states that the shards of one node list.
    private static let bytesLimit = 16 << 20
    private static let shownLimit = 500

    package init() {}

    package mutating func add(_ other: TransientSurvey) {
        self.counts += other.counts
        self.members += other.members
        self.isComplete = self.isComplete && other.isComplete
    }

    /// Merges the encoded responses of several nodes.
    package init(answers: [[UInt8]]) {
        for answer in answers {
            var reader = MessageReader(answer)
            if let survey = try? TransientSurvey(from: &reader) { self.add(survey) }
        }
    }

    fileprivate init(_ question: Question, of actors: borrowing TransientActors, coming: [[UInt8]]) {
        let (program, types, laneCount) = (actors.program, actors.types, actors.lane.setting.laneCount)
        var letters = actors.lane.letterCounts(with: coming)
        for (actor, resident) in actors.residents where !resident.backlog.isEmpty {
            letters[actor, default: 0] += resident.backlog.count
        }
        var counts = types.map { ActorCensus.Count(program: program, type: $0.name) }
        let (listed, node) = (types.firstIndex { $0.name == question.type }, actors.lane.homes.itself)
        var (members, byteCount, isComplete) = ([Member](), 0, true)
        func note(_ actor: TransientID, _ state: [UInt8], _ letterCount: Int) {
            counts[actor.type].actorCount += state.isEmpty ? 0 : 1
            counts[actor.type].letterCount += letterCount
            guard actor.type == listed, question.key.map({ $0 == actor.key }) ?? true else { return }
            let member = Member(
                key: actor.key,
                state: question.showsStates ? state : [],
                letterCount: letterCount,
                node: node
            )
            isComplete =
                byteCount < Self.bytesLimit / laneCount && (!question.showsStates || members.count < Self.shownLimit)
            guard isComplete else { return }
            byteCount += member.key.count + member.state.count + MemoryLayout<Member>.size
            members.append(member)
        }
        actors.lane.forEachActor { note($0, $1, letters.removeValue(forKey: $0) ?? 0) }
        for (actor, count) in letters.sorted(by: { TransientID.precedes($0.key, $1.key) }) { note(actor, [], count) }
        self.counts = zip(types, counts).filter { !$0.0.isDurable }.map(\.1)
        (self.members, self.isComplete) = (members, isComplete)
    }
}

extension TransientActors {
    /// Scans every actor and message of the shard.
    ///
    /// `coming` has the batches that the shard is about to receive.
    package func survey(_ question: TransientSurvey.Question, coming: [[UInt8]]) -> TransientSurvey {
        TransientSurvey(question, of: self, coming: coming)
    }
}

// MARK: Encoding

extension TransientSurvey.Question {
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
            writer.write(UInt32(clamping: count.letterCount))
        }
        writer.write(self.members) { member, writer in
            writer.write(member.key)
            writer.write(member.state)
            writer.write(UInt32(clamping: member.letterCount))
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
                letterCount: Int(reader.read(UInt32.self))
            )
        }
        self.members = try reader.readArray { reader throws(MessageError) in
            try Member(
                key: reader.readBytes(),
                state: reader.readBytes(),
                letterCount: Int(reader.read(UInt32.self)),
                node: reader.read()
            )
        }
        self.isComplete = try reader.readFlag()
    }
}
