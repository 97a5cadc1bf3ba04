import Columns
import Expressions
import PostgresProtocol
import SQLBinder

/// A result of three rows, each of which repeats the parameters.
private final class EchoResult: EngineResult {
    let columns: [ResultColumn]
    let changedSettings: [(name: String, value: String, isLocal: Bool)] = []
    let writtenRows = 0
    private var batch: ColumnBatch?

    init(_ values: [ParameterValue]) {
        self.columns = values.map { ResultColumn("a", $0.type) }
        self.batch = ColumnBatch(values.map { Column($0.type.storage, repeating: $0.value, count: 3) }, count: 3)
    }

    func next(waitingMilliseconds: Int) -> ColumnBatch? { self.batch.take() }
}

private final class EchoBackend: ConnectionBackend {
    let milliseconds: Int64 = 0
    let time = TimeContext(nil)

    func send(_ bytes: Bytes) {
        var offset = 0
        while offset + 5 <= bytes.count { offset += 1 + (1...4).reduce(0) { $0 << 8 | Int(bytes[offset + $1]) } }
        precondition(offset == bytes.count, "the output consists of whole messages")
    }

    func prepare(_ text: [UInt8], types: [PostgresType?]) throws(QueryError) -> EngineStatement {
        if let index = text.firstIndex(of: UInt8(ascii: "!")) { throw QueryError("syntax", "", at: index..<index + 1) }
        let types = types.map { $0?.sqlType ?? .text }
        let columns = types.map { ResultColumn("a", $0) }
        return EngineStatement(command: "SELECT", kind: .ordinary, parameters: [], columns: columns) {
            values throws(QueryError) in
            EchoResult(try zip(values, types).map { value, type throws(QueryError) in try value.converted(to: type) })
        }
    }

    func statementRanges(in text: [UInt8]) -> [Range<Int>] { text.split(separator: UInt8(ascii: ";")).map(\.indices) }
    func startStatement(_ text: [UInt8], timeoutMilliseconds: Int) {}
    func set(_ name: String, to value: String) {}
    func publish(_ settings: [String: String]) {}
    func dropTemporaryObjects() {}
    func addMark() {}
    func rollBack(toMark index: Int) {}
    func removeMarks(from index: Int) {}
    func adopt(holdsSnapshots: Bool, hasChosenDialect: Bool) {}
    func takeNotices() -> [(isWarning: Bool, message: String)] { [] }
    func sqlState(of error: QueryError) -> String { error.code }
}

/// Treats the input as everything that a client sends, which must cause no trap and no malformed output.
///
/// The bits of the first byte select a password, TLS and short reads, or wrap the rest into one simple query.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzPostgresProtocol(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    var rest = unsafe Array(UnsafeBufferPointer(start: bytes, count: count))[...]
    guard let mode = rest.popFirst() else { return 0 }
    let passwords = LoginExchange.Passwords(
        nonce: "n",
        iterations: 1,
        salt: { _ in [1] },
        verify: { _, proof, _ in proof }
    )
    var login = LoginExchange(
        passwords: mode & 1 == 0 ? nil : passwords,
        requiresTLS: mode & 2 != 0,
        channelBinding: mode & 2 == 0 ? nil : [2]
    )
    var (input, output) = (MessageFramer(), TextWriter())
    if mode & 8 != 0 {
        let length = [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: (rest.count + 5) >> $0) }
        rest.insert(contentsOf: [UInt8(ascii: "Q")] + length, at: rest.startIndex)
        rest.append(0)
    }
    func read() -> Bool {
        let count = input.fill { space in
            let count = min(space.count, rest.count, mode & 4 == 0 ? .max : 8)
            for index in 0..<count { space[index] = rest.removeFirst() }
            return count
        }
        return count > 0
    }
    while mode & 8 == 0 {
        guard read(), let effect = try? login.step(&input, &output) else { return 0 }
        if effect == .accept { break }
    }
    let core = try? ConnectionCore(EchoBackend(), login: login, isSuperuser: true, key: (1, 2))
    while (try? core?.process(&input)) == true, read() {}
    return 0
}
