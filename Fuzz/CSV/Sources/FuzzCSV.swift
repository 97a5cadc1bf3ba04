import Engine
import JobPlan

/// Parses the fuzzer's input as a CSV file in three ways: as one block, in small blocks, and as two halves.
///
/// No input may cause a trap, and all three ways must produce the same records. The first byte selects the dialect, and
/// the second sets the block size.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzCSV(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let bytes = unsafe bytes, count > 2 else { return 0 }
    let (options, cut) = unsafe (bytes[0], Int(bytes[1]) + 1)
    let text = unsafe Bytes(start: bytes + 2, count: count - 2)
    var dialect = CSVDialect(hasHeader: options & 1 != 0)
    if options & 2 != 0 { dialect.escape = UInt8(ascii: "\\") }
    if options & 4 != 0 { dialect.comment = UInt8(ascii: "#") }
    if options & 8 != 0 { dialect.allowsShortRows = true }
    if options & 16 != 0 { dialect.types = .inferred }
    if options & 32 != 0 { dialect.quotes = false }
    // Exercise dialect detection. Its results depend on the input that it sees, so they are not compared.
    _ = records(of: text, dialect, cut: text.count, isMessage: false)
    if options & 16 != 0 {
        checkEvidence(text)
        return 0
    }
    let whole = records(of: text, dialect, cut: text.count, isMessage: true)
    precondition(
        whole == records(of: text, dialect, cut: cut, isMessage: true),
        "the records depend on the block boundaries"
    )
    if options & 1 == 0 { checkParts(of: text, dialect, whole) }
    return 0
}

/// Decodes the bytes as type inference statistics, and checks that the statistics of a cell containing those bytes
/// round-trip.
private func checkEvidence(_ text: Bytes) {
    if let decoded = TableEvidence(bytes: text.array) { _ = TableSchema(decoded, decimal: nil) }
    var column = ColumnEvidence()
    column.add(text, at: 0, of: "file")
    var evidence = TableEvidence()
    evidence.add(column, named: "cell", separator: CSVDialect.standardSeparator)
    precondition(TableEvidence(bytes: evidence.bytes) == evidence, "evidence changes when it is encoded")
}

/// Checks that reading the text in two parts yields the same records as reading it whole.
private func checkParts(of text: Bytes, _ dialect: CSVDialect, _ whole: [[UInt8]]) {
    let edge = text.count / 2
    var syntax = CSVSyntax()
    syntax.escape = dialect.escape ?? 0
    syntax.comment = dialect.comment ?? 0
    syntax.hasQuotes = dialect.quotes != false
    var scan = CSVRecordStarts(syntax)
    let start = edge > 0 ? scan.scan(text, at: 0, edge: Int64(edge)).map { Int($0) } ?? text.count : 0
    let parts =
        records(of: text.slice(0, start), dialect, cut: text.count, isMessage: true)
        + records(of: text.slice(start, text.count), dialect, cut: text.count, isMessage: true, at: start)
    precondition(parts == whole, "the records depend on where the file is split")
}

/// Returns every record and error that a reader produces, as bytes.
private func records(
    of text: Bytes,
    _ dialect: CSVDialect,
    cut: Int,
    isMessage: Bool,
    at offset: Int = 0
) -> [[UInt8]] {
    var reader = CSVReader(dialect: dialect)
    var arena = Arena(limitBytes: 64 << 20)
    var found: [[UInt8]] = []
    reader.beginResource(isMessage: isMessage)
    do throws(CSVError) {
        for start in stride(from: 0, to: text.count, by: cut) {
            try reader.begin(text.slice(start, min(start + cut, text.count)), at: Int64(offset + start))
            while true {
                let step = try reader.next()
                guard step != .exhausted else { break }
                found.append(show(step, reader, &arena))
            }
        }
        while true {
            let step = try reader.finishResource()
            guard step != .exhausted else { break }
            found.append(show(step, reader, &arena))
        }
    } catch {
        found.append(Array(error.description.utf8))
    }
    return found
}

private func show(_ step: CSVStep, _ reader: borrowing CSVReader, _ arena: inout Arena) -> [UInt8] {
    let place = "\(reader.recordOffset) "
    if step == .rejected { return Array("\(place)\(reader.rejection?.description ?? "")".utf8) + reader.record.array }
    var buffer = ByteBuffer()
    var text = ValueText()
    do throws(CSVError) {
        let value = try reader.value(in: &arena)
        // Formatting a value without collections cannot fail.
        try? text.append(value, to: &buffer)
    } catch {
        return Array("\(place)\(error)".utf8)
    }
    return Array(place.utf8) + buffer.bytes.array
}
