internal import Columns
internal import Expressions
package import Pieces
package import StreamQuery

/// A converter that gives the checkpointed slices of a window the aggregates of a changed query.
struct SliceConversion {
    /// The stored rows that have a given set number, and the stored column from which each new column is taken.
    private struct Part {
        let storedSet: Int
        var sources: [Int: Int]
    }

    /// The storages of the checkpoint's columns.
    let storages: [Storage]
    private let layout: WindowLayout
    private let change: AggregateChange
    private let hadGaps: Bool
    private let hadSets: Bool

    /// The parts by their new set numbers.
    private var parts: [Int: Part]

    init(_ change: AggregateChange, hadGaps: Bool, to layout: WindowLayout) throws(QueryError) {
        // These are the places that `WindowLayout.sharedPlaces` describes.
        let (places, shared) = (change.stored.places, layout.sharedColumns)
        var storages: [Storage] = places.dropFirst(shared.count).compactMap {
            UInt8(exactly: $0).flatMap(Storage.init(rawValue:))
        }
        guard storages.count == places.count - shared.count, storages.count > layout.keys.count else {
            throw .damagedState
        }
        if hadGaps { storages.insert(.int64, at: storages.count - 1) }
        var sources: [Int: Int] = Dictionary(zip(shared, places)) { first, _ in first }
        sources[layout.sliceColumn] = storages.count - 1
        self.parts = [0: Part(storedSet: 0, sources: sources)]
        for (origin, new) in zip(change.origins, layout.callPlaces) {
            guard let old = origin.map({ change.stored.aggregates[$0].places }) else { continue }
            guard old.count == new.count else { throw .damagedState }
            var part: Part = self.parts[new[0]] ?? Part(storedSet: old[0], sources: sources)
            for (column, source) in zip(new, old).dropFirst() { part.sources[column] = source }
            self.parts[new[0]] = part
        }
        for (column, source) in self.parts.values.flatMap(\.sources) {
            guard storages.indices.contains(source), storages[source] == layout.types[column].storage else {
                throw .damagedState
            }
        }
        self.hadSets = change.stored.aggregates.contains { $0.places.first != 0 }
        guard !self.hadSets || storages[layout.keys.count] == .int64 else { throw .damagedState }
        (self.storages, self.layout, self.change, self.hadGaps) = (storages, layout, change, hadGaps)
    }

    /// Returns the rows of a stored batch in the new layout, without the values of `DISTINCT` calls that are gone.
    func batches(from stored: ColumnBatch) -> [ColumnBatch] {
        self.parts.sorted { $0.key < $1.key }.compactMap { set, part in
            var rows: ColumnBatch = stored
            if self.hadSets {
                let numbers = stored.columns[self.layout.keys.count].int64s
                rows = stored.keeping(Selection(stored.count) { numbers[$0] == part.storedSet })
            }
            guard rows.count > 0 else { return nil }
            var columns: [Column] = self.layout.storages.enumerated().map { column, storage in
                part.sources[column].map { rows.columns[$0] } ?? .missing(storage, count: rows.count)
            }
            if !self.layout.sets.isEmpty {
                columns[self.layout.keys.count] = .generated(count: rows.count) { _ in Int64(set) }
            }
            if set == 0, let column = self.layout.gapColumn { columns[column] = self.gaps(of: rows) }
            return ColumnBatch(columns, count: rows.count)
        }
    }

    private func gaps(of rows: ColumnBatch) -> Column {
        let stored: Column? = self.hadGaps ? rows.columns[rows.columns.count - 2] : nil
        let new: UInt64 = self.change.gaps(from: 0)
        return .generated(count: rows.count) { row in
            guard let stored, !stored.isNull(row) else { return Int64(bitPattern: new) }
            return Int64(bitPattern: self.change.gaps(from: UInt64(bitPattern: stored.int64s[row])))
        }
    }
}

extension WindowLayout {
    /// The keys and the states that no call of the query has asked for.
    fileprivate var sharedColumns: [Int] {
        let ownCount: Int = self.callResults.count { $0 < self.plain.calls.count }
        return self.keys.indices + (ownCount...self.countCall).flatMap(self.columns(ofPlainCall:))
    }

    /// The shared columns, followed by the storages of all columns.
    fileprivate var sharedPlaces: [Int] { self.sharedColumns + self.storages.map { Int($0.rawValue) } }

    /// For each call of the query, its set number followed by its columns.
    fileprivate var callPlaces: [[Int]] {
        self.callResults.map { result in
            guard result >= self.plain.calls.count else { return [0] + self.columns(ofPlainCall: result) }
            let set: Int = self.callSets[result - self.plain.calls.count]
            let first: Int = self.sets[..<set].reduce(self.keys.count + 1) { $0 + $1.values.count }
            return [set + 1] + (first..<first + self.sets[set].values.count)
        }
    }

    private var callResults: [Int] { self.output.dropFirst(self.keys.count).map { $0 - self.keys.count } }

    private func columns(ofPlainCall call: Int) -> [Int] {
        self.plain.inputs[call].flatMap { self.plain.columns[$0] }.map { self.groupWidth + $0 }
    }
}

extension StreamOperators {
    /// Returns the aggregates of a stage that can gain or lose some, or nil for any other stage.
    package static func aggregateShape(of stage: StreamQuery.Stage) -> AggregateShape? {
        guard case .windowAggregate(let keys, _, _, let calls) = stage.operation, let names = stage.windowSignature
        else { return nil }
        let layout = WindowLayout(keys: keys, calls: calls, of: stage.inputTypes[0])
        return AggregateShape(
            frame: names.frame,
            places: layout.sharedPlaces,
            aggregates: zip(names.calls, layout.callPlaces).map { AggregateShape.Aggregate($0, places: $1) }
        )
    }
}
