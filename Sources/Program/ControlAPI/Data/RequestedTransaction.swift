import DataCore
import Engine
import HTTPTypes
import WireFormat

/// Several operations that somebody asks for, of which all count or none.
///
/// ## Order of calls
/// ``carryOut(in:)`` a course that knows the rows of ``reads``; again with newer ones if they have changed since.
struct RequestedTransaction: Sendable {
    enum Action: Hashable, Sendable {
        case get
        case put([UInt8], milliseconds: Int64?)
        case remove
        /// Adds a number to a number.
        case add([UInt8], milliseconds: Int64?)
        /// Adds an element to a list.
        case append([UInt8], milliseconds: Int64?)
        /// Has the whole fail unless the row has this version.
        case testVersion(UInt64)
        /// The same with a value, in its canonical encoding; nil: there must be none.
        case testValue([UInt8]?)
        case enqueue([UInt8], milliseconds: Int64)
        case dequeue
        case finish(number: UInt64, attempt: UInt16)

        /// Whether it depends on the row that there is.
        fileprivate var isReading: Bool {
            switch self {
            case .get, .add, .append, .testVersion, .testValue: true
            case .put, .remove, .enqueue, .dequeue, .finish: false
            }
        }

        /// Whether only the log knows what comes of it.
        fileprivate var needsItem: Bool {
            switch self {
            case .dequeue, .finish: true
            default: false
            }
        }
    }

    struct Operation: Hashable, Sendable {
        let action: Action

        /// The row or the queue.
        let key: DataKey
    }

    /// What is answered for an operation.
    enum Answer: Hashable, Sendable {
        case json(String)
        /// This value, which has the version that the commit makes.
        case written(String)
        /// The item that the log gives for it: by its place among those.
        case item(Int)
    }

    /// What transactions do that are carried out one after the other, as a single one.
    struct Course: Sendable {
        /// The rows that are known, as the transactions leave them.
        fileprivate var entries: [DataKey: Entry?]
        private(set) var transaction: DataTransaction

        /// What the operations write.
        private(set) var byteCount = 0
        private var places: [DataKey: Int] = [:]

        /// `rows`: Those of the keys, of one moment.
        init(_ keys: [DataKey], _ rows: [DataStore.Row?]) {
            self.entries = Dictionary(uniqueKeysWithValues: zip(keys, rows.map { $0.map { Entry($0) } }))
            let reads = zip(keys, rows).map { DataTransaction.Read($0, version: $1?.version ?? 0) }
            self.transaction = DataTransaction(reads: reads, operations: [])
        }

        /// What a row has now: with its version, unless a transaction has written it.
        func value(_ key: DataKey) -> (value: [UInt8], version: UInt64?)? {
            self.entries[key].flatMap(\.self).map { ($0.value, $0.version) }
        }

        mutating func set(_ key: DataKey, _ value: [UInt8], milliseconds: Int64?) {
            self.byteCount +=
                value.count - (self.places[key] == nil ? 0 : self.entries[key].flatMap(\.self)?.value.count ?? 0)
            self.entries[key] = .some(Entry(value: value))
            self.change(key, .set(key, value, milliseconds: milliseconds))
        }

        fileprivate mutating func remove(_ key: DataKey) {
            if self.places[key] != nil { self.byteCount -= self.entries[key].flatMap(\.self)?.value.count ?? 0 }
            self.entries[key] = .some(nil)
            self.change(key, .remove(key))
        }

        fileprivate mutating func add(_ operation: DataTransaction.Operation, byteCount: Int = 0) {
            self.transaction.operations.append(operation)
            self.byteCount += byteCount
        }

        /// Of all that happens to a row only the last counts.
        private mutating func change(_ key: DataKey, _ operation: DataTransaction.Operation) {
            if let place = self.places[key] {
                self.transaction.operations[place] = operation
            } else {
                self.places[key] = self.transaction.operations.count
                self.transaction.operations.append(operation)
            }
        }
    }

    let operations: [Operation]

    /// The rows that must be known, each once.
    let reads: [DataKey]

    static let operationsLimit = 1_000

    /// Whoever appends to a list writes all of it.
    private static let bytesLimit = 16 << 20

    init(_ operations: [Operation]) {
        self.operations = operations
        var seen: Set<DataKey> = []
        // What was written before is known.
        self.reads = operations.filter { operation in
            let isFirst = seen.insert(operation.key).inserted
            return isFirst && operation.action.isReading
        }.map(\.key)
    }

    var takesItems: Bool { self.operations.contains { $0.action == .dequeue } }

    /// Whether it must be alone in its course.
    var needsItems: Bool { self.operations.contains { $0.action.needsItem } }

    /// Whether it changes nothing, whatever there is.
    var isReading: Bool {
        self.operations.allSatisfy { operation in
            switch operation.action {
            case .get, .testVersion, .testValue: true
            default: false
            }
        }
    }

    /// Whether it reads a row that a transaction before it has written, whose version nobody knows yet.
    func readsNews(of course: Course) -> Bool {
        self.operations.contains { operation in
            operation.action == .get && course.value(operation.key).map { $0.version == nil } ?? false
        }
    }

    /// Does the operations, one after the other.
    ///
    /// - Throws: One can't be done, or a test doesn't hold: then the course is of no use.
    func carryOut(in course: inout Course) throws(Problem) -> [Answer] {
        var answers: [Answer] = []
        for (place, operation) in self.operations.enumerated() {
            do throws(Refusal) {
                let itemCount = answers.count { if case .item = $0 { true } else { false } }
                answers.append(try Self.perform(operation, &course) ?? .item(itemCount))
            } catch {
                throw Problem(
                    error.isTest ? .preconditionFailed : .unprocessableContent,
                    "can't do operation \(place + 1) of the transaction: \(error.reason); nothing was done"
                )
            }
        }
        guard course.byteCount <= Self.bytesLimit else {
            throw Problem(
                .contentTooLarge,
                "can't do the transaction: it would write \(course.byteCount) bytes, and may write \(Self.bytesLimit)"
            )
        }
        return answers
    }

    // MARK: One operation

    /// A row as the operations before have left it.
    fileprivate struct Entry: Sendable {
        let value: [UInt8]

        /// Nil for one that the transaction itself has written.
        let version: UInt64?

        init(value: [UInt8]) {
            self.value = value
            self.version = nil
        }

        init(_ row: DataStore.Row) {
            self.value = row.value
            self.version = row.version
        }
    }

    private struct Refusal: Error {
        let reason: String
        var isTest = false
    }

    /// - Returns: Nil for an item, which is known when all is done.
    private static func perform(_ operation: Operation, _ course: inout Course) throws(Refusal) -> Answer? {
        let key = operation.key
        let entry = course.entries[key].flatMap(\.self)
        switch operation.action {
        case .get: return self.answer(entry)
        case .put(let value, let milliseconds): course.set(key, value, milliseconds: milliseconds)
        case .remove: course.remove(key)
        case .add(let number, let milliseconds):
            let sum = try self.sum(entry?.value, number)
            course.set(key, sum, milliseconds: milliseconds)
            return .json(ValueDocument.json(of: sum))
        case .append(let element, let milliseconds):
            course.set(key, try self.list(entry?.value, appending: element), milliseconds: milliseconds)
        case .testVersion(let version):
            guard entry.map({ $0.version }) ?? 0 == version else { throw self.failedTest(entry) }
        case .testValue(let expected):
            guard entry.flatMap({ self.canonical($0.value) }) == expected else { throw self.failedTest(entry) }
        case .enqueue(let value, let milliseconds):
            course.add(.append(key, value, milliseconds: milliseconds), byteCount: value.count)
        case .dequeue:
            course.add(.dequeue(key))
            return nil
        case .finish(let number, let attempt): course.add(.take(key, number: number, attempt: attempt))
        }
        return .json("null")
    }

    private static func answer(_ entry: Entry?) -> Answer {
        guard let entry else { return .json("null") }
        let value = ValueDocument.json(of: entry.value)
        return entry.version.map { .json(self.text(of: value, version: $0)) } ?? .written(value)
    }

    fileprivate static func text(of value: String, version: UInt64?) -> String {
        JSONValue(["value": .encoded(value), "version": version.map { .count($0) }]).text
    }

    private static func failedTest(_ entry: Entry?) -> Refusal {
        let state = entry.map { $0.version.map { "its version is \($0)" } ?? "it has just been set" }
        return Refusal(reason: "the test doesn't hold: \(state ?? "there is no such key")", isTest: true)
    }

    private static func canonical(_ value: [UInt8]) -> [UInt8]? {
        ValueDocument.decode(value) { value, _ in try? ValueDocument.encodedKey(value) }.flatMap(\.self)
    }

    /// Nothing counts as 0.
    private static func sum(_ value: [UInt8]?, _ number: [UInt8]) throws(Refusal) -> [UInt8] {
        var sum = NumberSum()
        for summand in [value, number].compactMap(\.self) {
            let isNumber = ValueDocument.decode(summand) { value, _ in
                if value.has(.integer) { sum.add(value.integer) }
                if value.has(.float) { sum.add(value.float) }
                return value.has(.integer) || value.has(.float)
            }
            guard isNumber == true else {
                throw Refusal(reason: "only numbers of 64 bits can be added, found \(self.excerpt(summand))")
            }
        }
        guard let result = sum.value, let encoded = try? ValueDocument.encoded(result) else {
            throw Refusal(reason: "the sum has more than 64 bits")
        }
        guard !result.has(.float) || result.float.isFinite else {
            throw Refusal(reason: "the sum is not within the range of floats")
        }
        return encoded
    }

    /// Nothing counts as an empty list.
    private static func list(_ value: [UInt8]?, appending element: [UInt8]) throws(Refusal) -> [UInt8] {
        let list = ValueDocument.decode(element) { element, arena -> [UInt8]? in
            let known = value.map { try? ValueCodec.decode($0, in: &arena) } ?? Value(.list, bits: 0)
            guard let known, known.has(.list), let elements = arena.makeElements(known.count + 1) else { return nil }
            for index in 0..<known.count { elements[index] = known.elements[index] }
            elements[known.count] = element
            return try? ValueDocument.encoded(Value(.list, of: elements))
        }
        guard let list = list.flatMap(\.self) else {
            throw Refusal(reason: "an element can be added to a list only, found \(self.excerpt(value ?? []))")
        }
        guard list.count <= DataStore.valueBytesLimit else {
            throw Refusal(reason: "the list would take more than \(DataStore.valueBytesLimit) bytes")
        }
        return list
    }

    private static func excerpt(_ value: [UInt8]) -> String {
        let text = ValueDocument.json(of: value)
        return text.count > 40 ? text.prefix(40) + "…" : text
    }
}

extension RequestedTransaction {
    /// The answers as a list of JSON; `version`: that of the commit, nil where it isn't known yet.
    static func text(of answers: [Answer], version: UInt64?, items: [QueueItem?]) -> String {
        let texts = answers.map { answer in
            switch answer {
            case .json(let text): text
            case .written(let value): self.text(of: value, version: version)
            case .item(let place):
                place < items.count ? items[place].map { QueueRoutes.document(of: $0) } ?? "null" : "null"
            }
        }
        return "[\(texts.joined(separator: ","))]"
    }
}
