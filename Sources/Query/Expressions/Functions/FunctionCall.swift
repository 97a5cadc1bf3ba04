internal import Columns

/// The implementation of a SQL function, which computes either one row or a whole batch.
///
/// A row's result is NULL if its closure returns nil or false. ``Row/fail(_:code:)`` raises an error instead.
enum Kernel: Sendable {
    case boolean(@Sendable (Row) -> Bool?)
    case int64(@Sendable (Row) -> Int64?)
    /// A kernel that returns an interval, or a number that is range-checked against the result type.
    case int128(@Sendable (Row) -> Int128?)
    case double(@Sendable (Row) -> Double?)
    /// A kernel that returns a substring of its first argument without copying it.
    case slice(@Sendable (Row) -> Bytes?)
    case text(@Sendable (Row, inout TextWriter) -> Bool?)
    case batch(@Sendable (FunctionCall) -> Column)
}

/// A function's argument values for one row.
@safe
struct Row {
    /// The location of an argument's column, which can be read without reference counting.
    fileprivate struct Address: BitwiseCopyable {
        let values: UInt
        let nulls: UInt
        let isNarrow: Bool
    }

    let index: Int
    fileprivate let addresses: Cells<Address>
    fileprivate let owner: Unmanaged<FunctionCall>

    var call: FunctionCall { unsafe self.owner.takeUnretainedValue() }

    /// The number of arguments.
    var count: Int { self.addresses.count }

    private func cells<Value>(_ argument: Int) -> Cells<Value> {
        unsafe Cells(
            UnsafeMutableRawPointer(bitPattern: self.addresses[argument].values).unsafelyUnwrapped,
            count: self.index &+ 1
        )
    }

    func boolean(_ argument: Int) -> Bool { (self.cells(argument)[self.index] as UInt8) != 0 }
    func int64(_ argument: Int) -> Int64 { self.cells(argument)[self.index] }
    func int(_ argument: Int) -> Int { Int(self.int64(argument)) }
    func double(_ argument: Int) -> Double { self.cells(argument)[self.index] }
    func text(_ argument: Int) -> Bytes { (self.cells(argument) as Cells<TextView>).bytes(at: self.index) }
    func interval(_ argument: Int) -> Interval { Interval(packed: self.cells(argument)[self.index]) }
    func isNull(_ argument: Int) -> Bool {
        unsafe UnsafePointer<UInt8>(bitPattern: self.addresses[argument].nulls)?[self.index] == 1
    }

    /// Returns an integer, or the unscaled value of a decimal.
    func exact(_ argument: Int) -> Int128 {
        self.addresses[argument].isNarrow ? Int128(self.int64(argument)) : self.cells(argument)[self.index]
    }

    /// Records an error for this row.
    ///
    /// Always returns nil, so that a kernel can return the result directly.
    func fail<Value>(_ reason: String, code: String = "invalid-value") -> Value? {
        self.call.fail(row: self.index, reason, code: code)
        return nil
    }

    /// Raises the error for an invalid option, such as a pattern.
    func reject<Value>(_ reason: String) -> Value? { self.fail(reason, code: FunctionCall.invalidOptionCode) }

    func overflow<Value>() -> Value? { self.fail("the result is out of range for \(self.call.type)", code: "overflow") }

    /// Returns the compiled form of the row's option arguments, such as a pattern.
    ///
    /// The result of `compile` is cached.
    func prepared<Prepared: AnyObject>(_ compile: (Row) -> Prepared?) -> Prepared? {
        let call = self.call
        if let known = call.hasConstantOptions ? call.constant : call.prepared.value(for: self) {
            return unsafe unsafeDowncast(known, to: Prepared.self)
        }
        guard let prepared = compile(self) else { return nil }
        if call.hasConstantOptions { call.constant = prepared } else { call.prepared.add(prepared, for: self) }
        return prepared
    }
}

/// The run-time state of one function call in a compiled expression.
final class FunctionCall {
    static let invalidOptionCode = "invalid-argument"

    /// The maximum total length of the text that one call may produce for a batch.
    static let batchBytesLimit = 2 << 30

    let type: SQLType
    let types: [SQLType]
    let hasConstantOptions: Bool
    let zones: ZoneCache

    /// The arguments of the current batch.
    private(set) var arguments: [Column] = []
    private(set) var count = 0

    private let options: [Int]
    fileprivate var constant: AnyObject?
    fileprivate var prepared: PreparedOptions
    private let function: ScalarFunction
    private let addresses: Buffer
    private var error: QueryError?

    init(_ function: ScalarFunction, _ expression: Expression) {
        self.function = function
        self.type = expression.type
        self.zones = ZoneCache(for: expression)
        self.types = expression.arguments.map(\.type)
        self.hasConstantOptions = function.hasConstantOptions(expression.arguments)
        self.options = function.options.filter { $0 < expression.arguments.count }
        self.prepared = PreparedOptions(positions: self.options)
        self.addresses = Buffer(byteCount: expression.arguments.count * MemoryLayout<Row.Address>.stride)
    }

    func run(_ arguments: [Column], count: Int) throws(QueryError) -> Column {
        self.error = nil
        self.use(arguments, count: count)
        defer { self.arguments = [] }
        let result = self.run(self.function.kernel)
        if let error = self.error { throw error }
        return result
    }

    private func use(_ arguments: [Column], count: Int) {
        (self.arguments, self.count) = (arguments, count)
        for index in arguments.indices {
            self.addresses.cells()[index] = unsafe Row.Address(
                values: UInt(bitPattern: arguments[index].values.base),
                nulls: UInt(bitPattern: arguments[index].nulls?.base),
                isNarrow: arguments[index].storage == .int64
            )
        }
    }

    /// Runs a kernel on some rows of the current batch.
    func run(_ kernel: Kernel, on selection: Selection) -> Column {
        let (arguments, count) = (self.arguments, self.count)
        self.use(arguments.map { $0.gathered(selection) }, count: selection.count)
        defer { self.use(arguments, count: count) }
        let result = self.run(kernel)
        if let row = self.error?.row { self.error?.row = Int(selection.rows[row]) }
        return result
    }

    func row(_ index: Int) -> Row {
        unsafe Row(index: index, addresses: self.addresses.cells(), owner: .passUnretained(self))
    }

    /// Runs a kernel on the current batch.
    func run(_ kernel: Kernel) -> Column {
        switch kernel {
        case .batch(let compute): return compute(self)
        case .boolean(let compute): return self.map(.byte) { compute($0).map { $0 ? UInt8(1) : 0 } }
        case .int64(let compute): return self.map(.int64, compute)
        case .double(let compute): return self.map(.double, compute)
        case .int128(let compute):
            let range = self.type == .interval ? Int128.min...Int128.max : self.type.storedRange
            let result = self.map(.int128) { row in compute(row).flatMap { range.contains($0) ? $0 : row.overflow() } }
            return result.stored(as: self.type)
        case .slice(let compute):
            var result = self.map(.bytes) { compute($0).map { TextView(padded: $0) } }
            result.owners = self.arguments[0].owners
            return result
        case .text(let compute): return self.texts(compute)
        }
    }

    private func texts(_ compute: (Row, inout TextWriter) -> Bool?) -> Column {
        var (arena, writer) = (TextArena(), TextWriter())
        var total = 0
        var result = self.map(.bytes) { row -> TextView? in
            writer.count = 0
            guard compute(row, &writer) == true else { return nil }
            total &+= writer.count
            guard !writer.isTooLong else {
                return row.fail("the result is longer than \(TextView.lengthLimit) bytes", code: "text-too-long")
            }
            guard total <= Self.batchBytesLimit else {
                return row.fail("the results of one batch exceed \(Self.batchBytesLimit) bytes", code: "text-too-long")
            }
            return arena.store(writer.bytes)
        }
        withExtendedLifetime(writer) {}
        result.owners = arena.blocks
        return result
    }

    private func map<Value: BitwiseCopyable>(_ storage: Storage, _ compute: (Row) -> Value?) -> Column {
        var result = Column(storage, count: self.count)
        let inputNulls = self.function.isStrict ? Column.nulls(inAnyOf: self.arguments) : nil
        let (values, skipped) = (result.values.cells(Value.self), inputNulls?.cells(UInt8.self))
        let (addresses, owner) = unsafe (self.addresses.cells(Row.Address.self), Unmanaged.passUnretained(self))
        var ownNulls: Buffer?
        for index in 0..<self.count where skipped?[index] != 1 {
            if let value = unsafe compute(Row(index: index, addresses: addresses, owner: owner)) {
                values[index] = value
                continue
            }
            guard self.error == nil else { return Column(storage, repeating: .null, count: self.count) }
            result.nulls = inputNulls
            if ownNulls == nil { ownNulls = result.copyOfNulls() }
            ownNulls?.cells(UInt8.self)[index] = 1
        }
        result.setNulls(ownNulls ?? inputNulls)
        return result
    }

    /// Records an error for the current batch, unless one has already been recorded.
    func fail(_ error: QueryError) { self.error = self.error ?? error }

    fileprivate func fail(row: Int, _ reason: String, code: String) {
        guard self.error == nil else { return }
        let name = self.function.name
        let isOption = code == Self.invalidOptionCode
        let values = self.arguments.indices.prefix(8).map { position in
            isOption && !self.options.contains(position)
                ? "…" : self.arguments[position].literal(at: row, self.types[position])
        }
        let text =
            name.first?.isLetter == false && values.count == 2
            ? values.joined(separator: " \(name) ") : "\(name)(\(values.joined(separator: ", ")))"
        self.error = QueryError(code, "cannot compute \(text): \(reason)").at(row: row)
    }
}
