import DataCore
import Engine
import HTTPTypes
import WireFormat

/// A list of operations that a client wants to commit atomically.
///
/// ## Order of calls
///
/// Call ``carryOut(in:)`` with a `Course` (the execution state) that holds the rows listed in ``reads``. If those rows
/// change before the commit, call it again with the newer rows.
struct RequestedTransaction: Sendable {
    enum Action: Hashable, Sendable {
        case get
        case put([UInt8], milliseconds: Int64?)
        case remove
        /// Adds the given number to the row's numeric value.
        case add([UInt8], milliseconds: Int64?)
        /// Appends the given element to the list stored in the row.
        case append([UInt8], milliseconds: Int64?)
        /// Makes the transaction fail unless the row has this version.
        case testVersion(UInt64)
        /// Makes the transaction fail unless the row has this canonically encoded value.
        ///
        /// Nil requires that the row does not exist.
        case testValue([UInt8]?)
        case enqueue([UInt8], milliseconds: Int64)
        case dequeue
        case finish(number: UInt64, attempt: UInt16)

        /// Whether the action depends on the row's current contents.
        fileprivate var isReading: Bool {
            switch self {
            case .get, .add, .append, .testVersion, .testValue: true
            case .put, .remove, .enqueue, .dequeue, .finish: false
            }
        }

        /// Whether the result depends on a queue item and is therefore known only at commit.
        fileprivate var needsItem: Bool {
            switch self {
            case .dequeue, .finish: true
            default: false
            }
        }
    }

    struct Operation: Hashable, Sendable {
        let action: Action

        /// The key of the row or queue.
        let key: DataKey
    }

    /// The result of an operation.
    enum Reply: Hashable, Sendable {
        case json(String)
        /// A value written by this transaction, whose version is assigned at commit.
        case written(String)
        /// A dequeued item, identified by its index in the list of items that the commit returns.
        case item(Int)
    }

    /// The execution state of a batch of client transactions, which are committed together as one store transaction.
    struct Course: Sendable {
        /// The rows that have been read or written so far, with all changes applied.
        fileprivate var entries: [DataKey: Entry?]
        private(set) var transaction: DataTransaction

        /// The number of bytes that the operations write.
        private(set) var byteCount = 0
        private var places: [DataKey: Int] = [:]

        /// Creates the initial state from the given keys and their rows, which must come from one consistent snapshot.
        init(_ keys: [DataKey], _ rows: [DataStore.Row?]) {
            self.entries = Dictionary(uniqueKeysWithValues: zip(keys, rows.map { $0.map { Entry($0) } }))
            let reads = zip(keys, rows).map { DataTransaction.Read($0, version: $1?.version ?? 0) }
            self.transaction = DataTransaction(reads: reads, operations: [])
        }

        /// Returns a row's current value.
        ///
        /// The version is nil if one of the transactions has written the row.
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

        /// Records a write to a row, replacing any earlier write to it.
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

    /// The keys of the rows that must be read, without duplicates.
    let reads: [DataKey]

    static let operationsLimit = 1_000

    /// The maximum number of bytes that a transaction may write.
    ///
    /// Appending to a list rewrites the whole list.
    private static let bytesLimit = 16 << 20

    /// The maximum size of the rows that a transaction reads, and of the values that it returns.
    static let readBytesLimit = 32 << 20

    static var excessiveReads: Problem {
        Problem(
            .contentTooLarge,
            "the transaction would read more than \(Self.readBytesLimit) bytes; split it; nothing was changed"
        )
    }

    init(_ operations: [Operation]) {
        self.operations = operations
        var seen: Set<DataKey> = []
        // A row that an earlier operation wrote does not need to be read.
        self.reads = operations.filter { operation in
            let isFirst = seen.insert(operation.key).inserted
            return isFirst && operation.action.isReading
        }.map(\.key)
    }

    var takesItems: Bool { self.operations.contains { $0.action == .dequeue } }

    /// Whether the transaction dequeues or acknowledges queue items, and therefore cannot be batched with others.
    var needsItems: Bool { self.operations.contains { $0.action.needsItem } }

    /// Whether the transaction is read-only.
    var isReading: Bool {
        self.operations.allSatisfy { operation in
            switch operation.action {
            case .get, .testVersion, .testValue: true
            default: false
            }
        }
    }

    /// Returns whether the transaction reads a row that an earlier transaction in the batch has written.
    ///
    /// The version of such a row is not known until the batch commits.
    func readsUncommittedRow(of course: Course) -> Bool {
        self.operations.contains { operation in
            operation.action == .get && course.value(operation.key).map { $0.version == nil } ?? false
        }
    }

    /// Executes the operations in order.
    ///
    /// - Throws: An error if an operation or a test fails. `course` must then be discarded.
    func carryOut(in course: inout Course) throws(Problem) -> [Reply] {
        var replies: [Reply] = []
        var returnedBytes = 0
        for (place, operation) in self.operations.enumerated() {
            if operation.action == .get { returnedBytes += course.value(operation.key)?.value.count ?? 0 }
            guard returnedBytes <= Self.readBytesLimit else { throw Self.excessiveReads }
            do throws(Refusal) {
                let itemCount = replies.count { if case .item = $0 { true } else { false } }
                replies.append(try Self.perform(operation, &course) ?? .item(itemCount))
            } catch {
                throw Problem(
                    error.isTest ? .preconditionFailed : .unprocessableContent,
                    "operation \(place + 1) of the transaction failed: \(error.reason); nothing was changed"
                )
            }
        }
        guard course.byteCount <= Self.bytesLimit else {
            throw Problem(
                .contentTooLarge,
                "the transaction would write \(course.byteCount) bytes, but the limit is \(Self.bytesLimit)"
            )
        }
        return replies
    }

    // MARK: One operation

    /// A row as modified by the preceding operations.
    fileprivate struct Entry: Sendable {
        let value: [UInt8]

        /// The row's version, or nil if the transaction itself has written the row.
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

    /// Executes one operation and returns its result.
    ///
    /// Returns nil for a dequeue, whose result is known only after the commit.
    private static func perform(_ operation: Operation, _ course: inout Course) throws(Refusal) -> Reply? {
        let key = operation.key
        let entry = course.entries[key].flatMap(\.self)
        switch operation.action {
        case .get: return self.reply(entry)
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

    private static func reply(_ entry: Entry?) -> Reply {
        guard let entry else { return .json("null") }
        let value = ValueDocument.json(of: entry.value)
        return entry.version.map { .json(self.text(of: value, version: $0)) } ?? .written(value)
    }

    fileprivate static func text(of value: String, version: UInt64?) -> String {
        JSONValue(["value": .encoded(value), "version": version.map { .count($0) }]).text
    }

    private static func failedTest(_ entry: Entry?) -> Refusal {
        let state = entry.map { $0.version.map { "the key's version is \($0)" } ?? "the key has an uncommitted write" }
        return Refusal(reason: "the tested condition is false: \(state ?? "there is no such key")", isTest: true)
    }

    private static func canonical(_ value: [UInt8]) -> [UInt8]? {
        ValueDocument.decode(value) { value, _ in try? ValueDocument.encodedKey(value) }.flatMap(\.self)
    }

    /// Returns the encoded sum.
    ///
    /// A missing value is treated as 0.
    private static func sum(_ value: [UInt8]?, _ number: [UInt8]) throws(Refusal) -> [UInt8] {
        var sum = NumberSum()
        for summand in [value, number].compactMap(\.self) {
            let isNumber = ValueDocument.decode(summand) { value, _ in
                if value.has(.integer) { sum.add(value.integer) }
                if value.has(.float) { sum.add(value.float) }
                return value.has(.integer) || value.has(.float)
            }
            guard isNumber == true else {
                throw Refusal(reason: "only 64-bit numbers can be added, found \(self.excerpt(summand))")
            }
        }
        guard let result = sum.value, let encoded = try? ValueDocument.encoded(result) else {
            throw Refusal(reason: "the sum does not fit in 64 bits")
        }
        guard !result.has(.float) || result.float.isFinite else {
            throw Refusal(reason: "the sum is outside the range of floats")
        }
        return encoded
    }

    /// Returns the encoded list with an element appended.
    ///
    /// A missing value is treated as an empty list.
    private static func list(_ value: [UInt8]?, appending element: [UInt8]) throws(Refusal) -> [UInt8] {
        let list = ValueDocument.decode(element) { element, arena -> [UInt8]? in
            let known = value.map { try? ValueCodec.decode($0, in: &arena) } ?? Value(.list, bits: 0)
            guard let known, known.has(.list), let elements = arena.makeElements(known.count + 1) else { return nil }
            for index in 0..<known.count { elements[index] = known.elements[index] }
            elements[known.count] = element
            return try? ValueDocument.encoded(Value(.list, of: elements))
        }
        guard let list = list.flatMap(\.self) else {
            throw Refusal(reason: "an element can only be appended to a list, found \(self.excerpt(value ?? []))")
        }
        guard list.count <= DataStore.valueBytesLimit else {
            throw Refusal(reason: "the list would be larger than \(DataStore.valueBytesLimit) bytes")
        }
        return list
    }

    private static func excerpt(_ value: [UInt8]) -> String {
        let text = ValueDocument.json(of: value)
        return text.count > 40 ? text.prefix(40) + "…" : text
    }
}

extension RequestedTransaction {
    /// Returns the results as a JSON array.
    ///
    /// `version` is the commit's version, or nil if it is not yet known.
    static func text(of replies: [Reply], version: UInt64?, items: [QueueItem?]) -> String {
        let texts = replies.map { reply in
            switch reply {
            case .json(let text): text
            case .written(let value): self.text(of: value, version: version)
            case .item(let place):
                place < items.count ? items[place].map { QueueRoutes.document(of: $0) } ?? "null" : "null"
            }
        }
        return "[\(texts.joined(separator: ","))]"
    }
}
