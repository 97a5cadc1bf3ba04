import Columns
import JobsCore
import QueryExecution
import ViewSnapshots

/// Decodes the input as the runs of a view, as the header of its script, and as the names in its manifest.
///
/// No input may cause a trap, and the rows of an accepted snapshot must add up to its row count.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzViewRuns(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes else { return 0 }
    let input = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))
    let text = String(decoding: input, as: UTF8.self)
    _ = (ViewJob(script: input)?.header, ViewSummary(name: text))
    _ = ViewInput(entries: [text: 2]).loss(since: ViewInput(entries: [text: 1]))
    let layouts: [[SQLType]] = [[.bigint], [.text], [.double, .boolean]]
    for types in layouts { try? check(input.split(separator: UInt8(ascii: "|")), types) }
    return 0
}

private func check(_ chunks: [ArraySlice<UInt8>], _ types: [SQLType]) throws {
    let layout = try ViewLayout(types.map(\.storage), key: [0])
    let runs = try chunks.map { chunk in
        var decoder = RunDecoder(layout)
        try decoder.append(Array(chunk))
        return try decoder.finish()
    }
    let snapshot = try ViewSnapshot(layout, runs: runs)
    let difference = try snapshot.changes(since: nil)
    var count: Int64 = 0
    while let changes = difference.next() {
        for case .int64(let weight) in changes.weights?.scalars ?? [] { count += weight }
    }
    precondition(count == snapshot.rowCount, "the weights add up to the row count")
    guard count < 1 << 16 else { return }
    let (table, request) = (ViewTable("v", types.map { Field("c", $0) }, snapshot), ScanRequest(columns: [0]))
    let reader = table.makeReader(for: request)
    for split in table.splits(for: request) {
        try reader.open(split)
        while try reader.advance() > 0 { count -= Int64(try reader.column(0, rows: nil).count) }
    }
    precondition(count == 0, "a scan returns every row")
}
