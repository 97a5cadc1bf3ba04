internal import FluentSyntax

/// A fast path that turns a JSON line into the line of the output, without a map or the virtual machine.
///
/// It declines a record with escapes or with operands of unusual types. The general path then computes the result or
/// reports the error.
@safe
struct LineKernel: ~Copyable {
    enum Outcome {
        case declined, dropped, written
    }

    /// The length above which a line is subject to the memory limit of the general path.
    private static let lineBytesLimit = 4_096

    /// The maximum number of records for which the kernel pauses after many in a row were declined or had new keys.
    private static let pauseLimit = 256

    /// The largest magnitude up to which all integers are exact as floats.
    private static let exactLimit: UInt64 = 1 << 53

    let isEnabled: Bool
    private let steps: [LineProgram.Step]

    /// For each entry of the output, its key in the form `,"name":` and the register of its value.
    private var entries: [(key: Value, register: Int)] = []

    /// For each extracted field, the entry that replaces it or -1, or nil if the output has only the entries.
    private let replacements: [Int]?
    private let registers: UnsafeMutablePointer<Value>
    private var constants = Arena(limitBytes: .max, firstBytes: 256)
    private var extractor: JSONFieldExtractor
    private var missCount = 0
    private var pause = 0

    init(_ program: LineProgram?) {
        (self.isEnabled, self.steps) = (program != nil, program?.steps ?? [])
        self.extractor = JSONFieldExtractor(fields: program?.fields ?? [])
        self.replacements = program?.replaced.map { replaced in
            (0..<LineProgram.fieldLimit).map { replaced.firstIndex(of: $0) ?? -1 }
        }
        unsafe self.registers = .allocate(capacity: program?.registerCount ?? 1)
        unsafe self.registers.initialize(repeating: .nil, count: program?.registerCount ?? 1)
        for (register, constant) in program?.constants ?? [] {
            unsafe self.registers[register] = constant.simpleValue(in: &self.constants) ?? .nil
        }
        for entry in program?.entries ?? [] {
            var key = ByteBuffer()
            ValueJSON.appendString(self.constants.makeText(.string, utf8: entry.name)?.text ?? key.bytes, to: &key)
            self.entries.append(
                (self.constants.makeText(.string, utf8: ",\(key.bytes.string):") ?? .nil, entry.register)
            )
        }
    }

    deinit { unsafe self.registers.deallocate() }

    /// The event time of the last line that was not declined.
    var time: Int64 { unsafe self.registers[0].integer }

    /// Processes the first line of `text`, whose length is returned, and replaces `output` with the result.
    @inline(__always)
    mutating func run(_ text: Bytes, to output: inout ByteBuffer, in arena: inout Arena) -> (Outcome, length: Int) {
        guard self.pause == 0 else {
            self.pause &-= 1
            return (.declined, 0)
        }
        let line = self.extractor.beginLine(of: text)
        let record = text.slice(0, line.length)
        let isPlain = line.isPlain && line.length > 0 && line.length <= Self.lineBytesLimit
        let isKnown = unsafe isPlain && self.extractor.extractKnown(record, into: self.registers, arena: &arena)
        let isRead = unsafe isKnown || isPlain && self.extractor.learn(record, into: self.registers, arena: &arena)
        let outcome = isRead ? self.run(line: record, to: &output, in: &arena) : .declined
        self.missCount = isKnown && outcome != .declined ? 0 : min(self.missCount &+ 1, Self.pauseLimit)
        self.pause = self.missCount < 8 ? 0 : self.missCount
        return (outcome, line.length)
    }

    private mutating func run(line: Bytes, to output: inout ByteBuffer, in arena: inout Arena) -> Outcome {
        guard unsafe self.registers[0].has(.integer), self.time.magnitude <= SliceGrid.timeLimit else {
            return .declined
        }
        for step in self.steps {
            let (left, right) = unsafe (self.registers[step.left], self.registers[step.right])
            guard let result = Self.apply(step.operation, left, right) else { return .declined }
            if step.operation == .require, result.bits == 0 { return .dropped }
            unsafe self.registers[step.result] = result
        }
        output.removeAll()
        var (json, written) = (ValueJSON(.sink), UInt64(0))
        if let replacements, !self.copyFields(of: line, replacements, &written, &json, to: &output, in: &arena) {
            return .declined
        }
        for (index, entry) in self.entries.enumerated() where written >> index & 1 == 0 {
            output.append(entry.key.text)
            guard unsafe json.append(member: self.registers[entry.register], to: &output) else { return .declined }
        }
        unsafe (output.end - output.count).pointee = UInt8(ascii: "{")
        output.append("}\n")
        return json.isReversible ? .written : .declined
    }

    /// Writes the fields of the line, each after a comma, and sets a bit for each entry that has replaced one.
    @inline(__always)
    private func copyFields(
        of line: Bytes,
        _ replacements: [Int],
        _ written: inout UInt64,
        _ json: inout ValueJSON,
        to output: inout ByteBuffer,
        in arena: inout Arena
    ) -> Bool {
        guard self.extractor.hasDistinctKeys else { return false }
        for index in 0..<self.extractor.knownCount {
            let (key, text, slot) = self.extractor.knownField(index, of: line)
            output.append(UInt8(ascii: ","))
            guard ValueJSON.appendPlain(key, to: &output) else { return false }
            output.append(UInt8(ascii: ":"))
            let value: Value?
            if slot >= 0, case let entry = replacements[slot], entry >= 0 {
                (value, written) = (unsafe self.registers[self.entries[entry].register], written | 1 << entry)
            } else if text[0] == UInt8(ascii: "\"") {
                value = Value(.string, text: text.slice(1, text.count &- 1))
            } else if JSONNumber.shortInteger(text, 0, text.count) != nil {
                output.append(text)
                continue
            } else {
                value = try? JSONReader.read(text, in: &arena)
            }
            guard let value, json.append(member: value, to: &output) else { return false }
        }
        return true
    }

    /// Returns the result of an operation, or nil if the virtual machine must compute it.
    @inline(__always)
    private static func apply(_ operation: LineProgram.Operation, _ left: Value, _ right: Value) -> Value? {
        switch operation {
        case .isNil: return Value(left.has(.nil))
        case .require, .not, .and, .or:
            guard left.has(.boolean), right.has(.boolean) else { return nil }
            let (first, second) = (left.bits != 0, right.bits != 0)
            return Value(operation == .not ? !first : operation == .or ? first || second : first && second)
        case .equal:
            if left.has(.nil) || right.has(.nil) { return Value(left.has(.nil) && right.has(.nil)) }
            if left.has(.string), right.has(.string) { return Value(Bytes.areEqual(left.text, right.text)) }
            let isSimple = left.tag == right.tag && (left.has(.integer) || left.has(.boolean))
            return isSimple ? Value(left.bits == right.bits) : nil
        case .add, .subtract, .multiply, .less, .lessOrEqual:
            guard left.has(.integer), right.has(.integer) else { return self.apply(operation, toFloats: left, right) }
            let (first, second) = (left.integer, right.integer)
            if operation == .less || operation == .lessOrEqual {
                return Value(operation == .less ? first < second : first <= second)
            }
            let (result, overflows) =
                operation == .add
                ? first.addingReportingOverflow(second)
                : operation == .subtract
                    ? first.subtractingReportingOverflow(second) : first.multipliedReportingOverflow(by: second)
            return overflows ? nil : Value(result)
        }
    }

    private static func apply(_ operation: LineProgram.Operation, toFloats left: Value, _ right: Value) -> Value? {
        func number(_ value: Value) -> Double? {
            if value.has(.float) { return value.float.isFinite ? value.float : nil }
            return value.has(.integer) && value.integer.magnitude <= Self.exactLimit ? Double(value.integer) : nil
        }
        guard let first = number(left), let second = number(right) else { return nil }
        if operation == .less || operation == .lessOrEqual {
            return Value(operation == .less ? first < second : first <= second)
        }
        let result = operation == .add ? first + second : operation == .subtract ? first - second : first * second
        return result.isFinite ? Value(result) : nil
    }
}
