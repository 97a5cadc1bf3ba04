internal import CKernels
package import FluentSyntax
internal import RegularExpressions

/// The index of a function in a ``CompiledProgram``.
package struct FunctionIndex: RawRepresentable, Hashable, Sendable {
    package let rawValue: Int

    package init(rawValue: Int) {
        self.rawValue = rawValue
    }
}

/// Bytecode and everything that it refers to.
///
/// It is immutable, and can be shared by any number of machines and threads.
@safe
package final class CompiledProgram: Sendable {
    package struct Function: Sendable {
        /// The name used in error messages, which may be empty.
        package let name: String
        package let parameterCount: Int
        package let registerCount: Int
        package let codeStart: Int
        package let codeCount: Int
        /// The function's source-level representation, which is serialised when the function is sent to another
        /// process.
        package let lambda: Lambda?
        /// For each element of `lambda.captured`, whether its value is stored in the closure object.
        ///
        /// A closure object stores its values in the same order.
        package let capturedInObject: [Bool]
        /// The values of the captured variables that are compile-time constants.
        ///
        /// An element is nil for any other variable, and for the function's reference to itself.
        package let capturedConstants: [Constant?]
    }

    /// The information that a machine needs to call a function.
    @unsafe
    struct Entry: BitwiseCopyable {
        let code: UnsafePointer<Instruction>
        let parameterCount: Int
        let registerCount: Int
    }

    struct ConnectorShape: Sendable {
        let name: String
        let argumentCount: Int
        let optionNames: [String]
    }

    package let functions: [Function]
    let codeCount: Int
    let constantCount: Int
    let regexes: [RegularExpression]
    let connectors: [ConnectorShape]

    /// The lookup tables that the functions use.
    ///
    /// At run time, each table is represented by a handle that holds its index.
    ///
    /// The array ends with the constructor calls for ``references``, because jobs can also use distributed maps as
    /// lookup tables.
    package let tables: [ConnectorCall]

    /// The distributed collections that the functions refer to, which are also represented by handles.
    let references: [DataReference]
    package let globalNames: [String]
    /// The slot of each global, by name.
    let globalSlots: [String: Int]
    /// The names of the globals, as runtime values.
    let globalTexts: [Value]
    /// The globals that have no slot but can be referenced by name in actor messages and states.
    let namedFunctions: [String: Value]
    /// Whether the functions are deterministic.
    ///
    /// This is true unless they use `now`, `uuid` or eventually consistent data.
    package let isRepeatable: Bool

    /// A compiled wrapper for each higher-order builtin, which is used when the builtin is passed as a function value.
    let stubs: [Builtin: FunctionIndex]

    // SAFETY: written by `init` before the program is shared, and freed by `deinit`.
    nonisolated(unsafe) let code: UnsafeMutablePointer<Instruction>
    nonisolated(unsafe) let ranges: UnsafeMutablePointer<SourceRange>
    nonisolated(unsafe) let constants: UnsafeMutablePointer<Value>
    nonisolated(unsafe) let entries: UnsafeMutablePointer<Entry>
    /// The storage for non-scalar constants and regex records.
    private let memory: PermanentMemory

    init(_ parts: consuming ProgramParts) {
        self.functions = parts.functions
        self.codeCount = parts.code.count
        unsafe self.ranges = .allocate(capacity: max(parts.code.count, 1))
        unsafe self.ranges.initialize(from: parts.ranges, count: parts.code.count)
        self.constantCount = parts.constants.count
        self.regexes = parts.regexes
        self.connectors = parts.connectors
        self.tables = parts.tables + parts.referenceCalls
        self.references = parts.references
        self.globalNames = parts.globalNames
        self.globalSlots = Dictionary(uniqueKeysWithValues: zip(parts.globalNames, parts.globalNames.indices))
        self.globalTexts = parts.globalTexts
        self.namedFunctions = parts.namedFunctions
        self.stubs = parts.stubs
        self.isRepeatable = parts.isRepeatable
        unsafe self.code = .allocate(capacity: max(parts.code.count, 1))
        for index in 0..<parts.code.count { unsafe self.code[index] = parts.code[index] }
        unsafe self.constants = .allocate(capacity: max(parts.constants.count, 1))
        for index in 0..<parts.constants.count { unsafe self.constants[index] = parts.constants[index] }
        unsafe self.entries = .allocate(capacity: max(parts.functions.count, 1))
        for (index, function) in parts.functions.enumerated() {
            unsafe self.entries[index] = Entry(
                code: self.code + function.codeStart,
                parameterCount: function.parameterCount,
                registerCount: function.registerCount
            )
        }
        self.memory = parts.memory
    }

    deinit {
        unsafe self.code.deallocate()
        unsafe self.ranges.deallocate()
        unsafe self.constants.deallocate()
        unsafe self.entries.deallocate()
    }

}

/// The source ranges of a program's instructions, which threads can read without retaining the shared program.
@safe
struct SourceMap {
    private let code: UnsafePointer<Instruction>
    private let ranges: UnsafePointer<SourceRange>
    private let count: Int

    init(of program: CompiledProgram) {
        unsafe self.code = UnsafePointer(program.code)
        unsafe self.ranges = UnsafePointer(program.ranges)
        self.count = program.codeCount
    }

    /// Returns the source range of the instruction before `next`.
    func range(before next: UnsafePointer<Instruction>) -> SourceRange {
        let index = unsafe next - self.code - 1
        return unsafe index >= 0 && index < self.count ? self.ranges[index] : SourceRange(start: 0, end: 0)
    }
}

/// The parts of a program that the compiler accumulates.
struct ProgramParts {
    var functions: [CompiledProgram.Function] = []
    var code: [Instruction] = []
    var ranges: [SourceRange] = []
    var constants: [Value] = []
    var regexes: [RegularExpression] = []
    var connectors: [CompiledProgram.ConnectorShape] = []
    var tables: [ConnectorCall] = []
    var references: [DataReference] = []
    var referenceCalls: [ConnectorCall] = []
    var globalNames: [String] = []
    var globalTexts: [Value] = []
    var namedFunctions: [String: Value] = [:]
    var stubs: [Builtin: FunctionIndex] = [:]
    var isRepeatable = true
    let memory: PermanentMemory
}

/// An arena with the lifetime of a program, which is read-only once the program is built.
final class PermanentMemory: Sendable {
    private static let byteLimit = 1 << 30

    // SAFETY: only the compiler writes to the arena, on one thread, before the program is shared.
    nonisolated(unsafe) private(set) var arena = Arena(limitBytes: PermanentMemory.byteLimit)

    func withArena<Result>(_ body: (inout Arena) -> Result) -> Result {
        unsafe body(&self.arena)
    }
}

/// The descriptor that a regex value points to, stored in the program's memory.
@safe
struct RegexRecord: BitwiseCopyable {
    /// The index in the program's table of regexes.
    let index: Int
    let pattern: UnsafePointer<UInt8>
    let patternCount: Int
    /// The set of matching bytes if the pattern is a single character class, and otherwise nil.
    let byteClass: UnsafePointer<weir_byte_class>?
    /// Whether the character class is followed by `+`.
    let isRepeated: Bool
}

extension Value {
    @inline(__always)
    var regexRecord: RegexRecord {
        unsafe self.address.load(as: RegexRecord.self)
    }

    var regexPattern: Bytes {
        let record = self.regexRecord
        return unsafe Bytes(start: record.pattern, count: record.patternCount)
    }
}
