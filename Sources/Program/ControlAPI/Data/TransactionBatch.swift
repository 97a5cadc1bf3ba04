import DataCore

/// Transactions of several clients that are committed as one: each sees what those before it did.
///
/// ## Order of calls
/// ``add(_:)`` in their order, until one is refused; when ``transaction`` is committed, ``answer(_:version:items:)`` for each.
struct TransactionBatch: Sendable {
    struct Member: Sendable {
        let requested: RequestedTransaction

        /// Nil for one that may happen as often as it comes.
        let remembered: RememberedRequest?

        var reads: [DataKey] { self.requested.reads + (self.remembered?.keys ?? []) }
    }

    /// What a client is told.
    struct Answer: Sendable {
        let text: String

        /// Nil where nothing was to be changed.
        let version: UInt64?
    }

    private enum Outcome: Sendable {
        case done([RequestedTransaction.Answer])
        /// What is remembered of it; the version is missing if it is done only now.
        case known(String, version: UInt64?)
        case refused(Problem)
    }

    private var course: RequestedTransaction.Course
    private var outcomes: [Outcome] = []
    private var isClosed = false

    /// Bytes after which nothing is added.
    private static let bytesLimit = 4 << 20

    /// `rows`: Those of the keys that all of them read, of one moment.
    init(_ keys: [DataKey], _ rows: [DataStore.Row?]) { self.course = RequestedTransaction.Course(keys, rows) }

    /// With the reads; it has no operations where nothing is to be changed.
    var transaction: DataTransaction { self.course.transaction }

    /// - Returns: False for one that is for the next batch; the first is always taken.
    mutating func add(_ member: Member) -> Bool {
        let requested = member.requested
        if !self.outcomes.isEmpty {
            let count = self.course.transaction.operations.count + requested.operations.count + 2
            guard !self.isClosed, !requested.needsItems,
                member.remembered == nil || !requested.readsNews(of: self.course),
                count <= DataTransaction.portionLimit, self.course.byteCount < Self.bytesLimit
            else { return false }
        }
        self.isClosed = requested.needsItems
        self.outcomes.append(self.outcome(of: member))
        return true
    }

    private mutating func outcome(of member: Member) -> Outcome {
        // One that is refused changes nothing.
        var course = self.course
        do {
            if let known = try member.remembered?.answer(in: course.value) {
                return .known(known.text, version: known.version)
            }
            let answers = try member.requested.carryOut(in: &course)
            defer { self.course = course }
            guard let remembered = member.remembered else { return .done(answers) }
            let text = RequestedTransaction.text(of: answers, version: nil, items: [])
            for row in remembered.rows(answer: text) {
                course.set(row.key, row.value, milliseconds: RememberedRequest.milliseconds)
            }
            return .known(text, version: nil)
        } catch {
            return .refused(error)
        }
    }

    /// What the member at a place is told, when the transaction was committed with this version and these items.
    func answer(_ place: Int, version: UInt64?, items: [QueueItem?]) throws(Problem) -> Answer {
        switch self.outcomes[place] {
        case .done(let answers):
            Answer(text: RequestedTransaction.text(of: answers, version: version, items: items), version: version)
        case .known(let text, let own): Answer(text: text, version: own ?? version)
        case .refused(let problem): throw problem
        }
    }
}
