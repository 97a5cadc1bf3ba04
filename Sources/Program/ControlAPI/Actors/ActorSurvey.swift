import ActorService
import ActorsCore
import DataCore
import Engine
import ProgramRuntime
import WireFormat

/// How the actors of all programs, or of one, are doing.
struct ActorSurvey: Sendable {
    /// A mailbox that somebody should look at.
    struct Mailbox: Sendable {
        let address: ActorAddress
        let letterCount: Int
        let first: QueueItem?
    }

    let counts: [ActorCensus.Count]

    /// The one with the most letters.
    let longest: Mailbox?

    /// The one with the letter that waits for the longest time.
    let oldest: Mailbox?

    /// Looks at every actor, which takes a moment where there are many.
    init(_ store: DataStore, program: String?, _ transients: TransientSurvey) {
        self.counts = ActorCensus(store, transients: transients.counts).counts.filter {
            program == nil || $0.program == program
        }
        let spaces = Set(self.counts.map { ActorAddress.space(of: $0.program) })
        var longest: (queue: DataKey, count: Int)?
        var oldest: (queue: DataKey, number: UInt64)?
        for (queue, count) in spaces.sorted().flatMap({ store.queueSizes(in: $0) }) where count > 0 {
            if count > longest?.count ?? 0 { longest = (queue, count) }
            if let number = store.extent(of: queue).first?.number, number < oldest?.number ?? .max {
                oldest = (queue, number)
            }
        }
        func mailbox(_ queue: DataKey?) -> Mailbox? {
            guard let queue, let address = ActorAddress(queue) else { return nil }
            let extent = store.extent(of: queue)
            return Mailbox(address: address, letterCount: extent.count, first: extent.first)
        }
        self.longest = mailbox(longest?.queue)
        self.oldest = mailbox(oldest?.queue)
    }

    var json: String {
        let types = self.counts.map { count in
            JSONValue([
                "program": .string(count.program),
                "type": .string(count.type),
                "actors": .count(count.actorCount),
                "letters": .count(count.letterCount),
                "deadLetters": .count(count.deadLetterCount),
            ])
        }
        return JSONValue(["types": .array(types), "longest": self.longest?.json, "oldest": self.oldest?.json]).text
    }

    /// The types that programs define, by program.
    private static func outlines(in store: DataStore) -> [String: [ActorOutline]] {
        var outlines: [String: [ActorOutline]] = [:]
        for key in store.keys(in: ActorProgram.space, prefix: []) {
            let all = store[key].flatMap { try? ActorProgram($0.value) }?.outlines ?? []
            let found = all.filter { $0.name != CompiledTasks.typeName }
            if !found.isEmpty { outlines[String(decoding: key.key, as: UTF8.self)] = found }
        }
        return outlines
    }

    /// Whether some actors aren't durable: the log has nothing else of those.
    static func hasTransients(in store: DataStore) -> Bool {
        !self.outlines(in: store).values.joined().allSatisfy(\.isDurable)
    }

    /// The programs that have actors; if there are several, those that define a type or have actors of it.
    static func programs(with type: String?, in store: DataStore) -> [String] {
        let outlines = self.outlines(in: store)
        let all = Set(store.bytes.keys.compactMap { ActorAddress.program(ofSpace: $0) } + outlines.keys).sorted()
        guard all.count > 1, let type else { return all }
        let own = all.filter { program in
            guard let prefix = ActorAddress(program: program, type: type).dataKey?.key else { return false }
            let space = ActorAddress.space(of: program)
            return outlines[program]?.contains { $0.name == type } == true
                || !store.keys(in: space, prefix: Array(prefix)).isEmpty
                || store.queueSizes(in: space).contains { $0.queue.key.starts(with: prefix) }
        }
        return own.isEmpty ? all : own
    }
}

extension ActorSurvey.Mailbox {
    fileprivate var json: JSONValue {
        JSONValue([
            "program": .string(self.address.program),
            "type": .string(self.address.type),
            "key": self.address.key.map(ValueDocument.member),
            "letters": .count(self.letterCount),
            "oldest": self.first.map { .encoded(LetterText.json(of: $0.content)) },
        ])
    }
}
