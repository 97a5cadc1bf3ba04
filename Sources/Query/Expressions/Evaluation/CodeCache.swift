internal import Columns

/// The results of one expression for the entries of its input's dictionary.
///
/// An entry is computed from the first selected row that has it, so an unused entry cannot cause an error.
final class CodeCache {
    /// The memory that is left for the caches of one evaluator.
    ///
    /// If it is exhausted, expressions are evaluated for each row until the next dictionary.
    final class Budget {
        var freeBytes = 4 << 20
    }

    /// An expression that costs less than a call is cached only for small dictionaries, whose entries repeat often.
    static let callCost = 40
    static let smallEntryLimit = 2_048

    /// The position of the only column that the expression reads.
    let position: Int
    private let type: SQLType
    private let budget: Budget
    private var dictionaries: (input: ColumnDictionary, output: ColumnDictionary)?
    private var entries: (results: Column, isKnown: Buffer)?
    private var arena = TextArena()
    private var reservedBytes = 0

    init(position: Int, _ type: SQLType, _ budget: Budget) {
        self.position = position
        self.type = type
        self.budget = budget
    }

    /// Returns the result for each code, or nil if there is no memory for the cache.
    ///
    /// `compute` evaluates the expression for the given positions in `codes`.
    func results(
        for codes: Selection,
        in dictionary: ColumnDictionary,
        compute: (Selection) throws(QueryError) -> Column
    ) throws(QueryError) -> Column? {
        if self.dictionaries?.input !== dictionary { self.start(dictionary) }
        guard let isKnown = self.entries?.isKnown, let output = self.dictionaries?.output else { return nil }
        let missing = Self.markUnknown(codes, isKnown)
        if missing.count > 0 {
            do {
                self.store(try compute(missing).stored(as: self.type), at: codes.selecting(missing))
            } catch {
                self.dictionaries = nil
                throw error
            }
        }
        var column = self.entries?.results.gathered(codes)
        column?.codes = DictionaryCodes(codes.buffer, in: output)
        if self.budget.freeBytes < 0 { self.release() }
        return column
    }

    private func start(_ dictionary: ColumnDictionary) {
        self.release()
        self.dictionaries = (dictionary, ColumnDictionary(dictionary.values))
        let count = dictionary.values.count
        let byteCount = count * (self.type.storage.width + 2)
        guard byteCount <= self.budget.freeBytes else { return }
        self.reserve(byteCount)
        self.entries = (Column(self.type.storage, count: count), Buffer(byteCount: count, isZeroed: true))
    }

    private func reserve(_ byteCount: Int) {
        self.reservedBytes += byteCount
        self.budget.freeBytes -= byteCount
    }

    private func release() {
        self.reserve(-self.reservedBytes)
        (self.entries, self.arena) = (nil, TextArena())
    }

    /// Marks all codes as known, and returns the first position of each that was unknown.
    private static func markUnknown(_ codes: Selection, _ isKnown: Buffer) -> Selection {
        var missing = Selection(capacity: codes.count)
        let (from, flags, rows) = (codes.rows, isKnown.cells(UInt8.self), missing.rows)
        for row in 0..<codes.count where flags[Int(from[row])] == 0 {
            flags[Int(from[row])] = 1
            rows[missing.count] = UInt32(truncatingIfNeeded: row)
            missing.count &+= 1
        }
        return missing
    }

    private func store(_ values: Column, at codes: Selection) {
        self.entries?.results.scatter(values, to: codes)
        guard values.storage == .bytes, let texts = self.entries?.results.texts else { return }
        // Copying the text releases the buffers of the batch.
        let (rows, before) = (codes.rows, self.arena.byteCount)
        for index in 0..<codes.count where !texts[Int(rows[index])].isInline {
            texts[Int(rows[index])] = self.arena.store(texts[Int(rows[index])].outOfLine)
        }
        self.entries?.results.owners = self.arena.blocks
        self.reserve(self.arena.byteCount - before)
    }
}
