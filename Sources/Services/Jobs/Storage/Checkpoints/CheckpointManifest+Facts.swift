package import JobsCore
package import Pieces

/// The values that a manifest stores in its sections.
extension CheckpointManifest {
    /// The number of a sink's partitions whose ends are stored.
    private static let endLimit: Int = 256

    /// The lines of the program's ``BatchLedger``, sorted.
    package var ledgerLines: [String] {
        get { self[.ledger].map { $0[0] } }
        set { self[.ledger] = newValue.sorted().map { [$0] } }
    }

    /// The lists of `SinkLayouts`, by subject.
    package var sinkLayouts: [String: [String]] {
        get {
            let rows = self[.layouts].sorted { Int($0[1]) ?? 0 < Int($1[1]) ?? 0 }
            return rows.reduce(into: [:]) { $0[$1[0], default: []].append($1[2]) }
        }
        set {
            self[.layouts] = newValue.sorted { $0.key < $1.key }.flatMap { subject, names in
                names.enumerated().map { [subject, String($0), $1] }
            }
        }
    }

    /// The aggregates of each window that can gain or lose some.
    ///
    /// Row 0 of an operator is its frame. The text of a row is its places, with commas between them, and then its name.
    package var aggregateShapes: [String: AggregateShape] {
        get {
            Dictionary(grouping: self[.aggregates]) { $0[0] }.mapValues { rows in
                let parts = rows.sorted { Int($0[1]) ?? 0 < Int($1[1]) ?? 0 }.map { row in
                    let places: Substring = row[2].prefix { $0 != " " }
                    return AggregateShape.Aggregate(
                        String(row[2].dropFirst(places.count + 1)),
                        places: places.split(separator: ",").compactMap { Int($0) }
                    )
                }
                return AggregateShape(frame: parts[0].name, places: parts[0].places, aggregates: Array(parts[1...]))
            }
        }
        set {
            self[.aggregates] = newValue.sorted { $0.key < $1.key }.flatMap { id, shape in
                ([AggregateShape.Aggregate(shape.frame, places: shape.places)] + shape.aggregates).enumerated().map {
                    [id, String($0), $1.places.map { String($0) }.joined(separator: ",") + " " + $1.name]
                }
            }
        }
    }

    package var signatures: StateSignatures { StateSignatures(self.operators, aggregates: self.aggregateShapes) }

    /// The windows whose states include their gaps (``AggregateChange``), which earlier releases cannot read.
    package var operatorsWithGaps: Set<String> {
        get { Set(self[.gaps].map { $0[0] }) }
        set { self[.gaps] = newValue.sorted().map { [$0] } }
    }

    /// Whether the stream has discarded the state of its operators, because its input ended or it was drained.
    package var hasDiscardedState: Bool {
        get { !self[.discarded].isEmpty }
        set { self[.discarded] = newValue ? [[]] : [] }
    }

    /// Whether ``splits`` omits objects that were read and then removed.
    package var hasForgottenSplits: Bool {
        get { !self[.forgotten].isEmpty }
        set { self[.forgotten] = newValue ? [[]] : [] }
    }

    /// What the checkpoint of a materialized view records about its input.
    package var viewInput: ViewInput {
        get { ViewInput(entries: self[.view].reduce(into: [:]) { $0[$1[0]] = Int64($1[1]) }) }
        set { self[.view] = newValue.entries.sorted { $0.key < $1.key }.map { [$0, String($1)] } }
    }

    /// The permanent warnings of the stream.
    package var warnings: [HealthWarning] {
        get { self[.warnings].compactMap { HealthWarning(parsing: $0[0]) } }
        set { self[.warnings] = newValue.map { [$0.line] } }
    }

    /// The hash of the program that the mismatches in ``warnings`` concern, and whether it has seen all of its fields.
    package var recordCheck: (program: UInt64, hasSeenFields: Bool)? {
        get { self[.recordCheck].first.map { (UInt64(bitPattern: Int64($0[0]) ?? 0), $0[1] == "1") } }
        set { self[.recordCheck] = newValue.map { [[String(Int64(bitPattern: $0)), $1 ? "1" : "0"]] } ?? [] }
    }

    /// The hash of what each sink writes, by the name of the sink.
    package var sinkOutputs: [String: String] {
        get { self[.sinks].reduce(into: [:]) { $0[$1[0]] = $1[1] } }
        set { self[.sinks] = newValue.sorted(by: <).map { [$0, $1] } }
    }

    /// The hash of what each source reads, by the name of the source, which a colon follows in the manifest.
    package var sourceInputs: [String: String] {
        get { self[.sources].reduce(into: [:]) { $0[String($1[0].dropLast())] = $1[1] } }
        set { self[.sources] = newValue.sorted(by: <).map { [$0 + ":", $1] } }
    }

    /// The positions that the partitions of a destination had reached.
    package subscript(endsOf destination: String) -> [Int64] {
        get { self[.outputEnds].filter { $0[0] == destination }.compactMap { Int64($0[1]) } }
        set {
            let rows = newValue.prefix(Self.endLimit).map { [destination, String(max($0, 0))] }
            self[.outputEnds] = self[.outputEnds].filter { $0[0] != destination } + rows
        }
    }

    /// The number of records that the stream has dropped as late in all of its runs.
    package var lateRecords: Int64 {
        Int64(clamping: (self.counts ?? [:]).values.reduce(0 as UInt64) { $0 &+ ($1["late"] ?? 0) })
    }
}
