package import ConnectorKit
package import FluentSyntax
package import JobPlan

/// A register machine that calls a job's functions for one record at a time, on behalf of the operators of a query.
///
/// Isolation: one thread.
package final class RecordMachine {
    package typealias Receiver = (Value) throws(EvaluationError) -> Void

    var machine: Machine<CallbackHost>

    /// Creates a machine that passes each emitted value to `receive`, which must not use the machine.
    package init(_ program: CompiledProgram, limits: MachineLimits, tables: [LookupTable], receive: @escaping Receiver)
    {
        let host = CallbackHost(
            context: RecordContext(tables: tables, lacksOrigins: true),
            receive: receive
        )
        self.machine = Machine(program: program, limits: limits, host: host)
    }

    /// Makes long-running user functions abort when the job is cancelled.
    package func stop(when isCancelled: @escaping @Sendable () -> Bool) { self.machine.stop(when: isCancelled) }

    /// Frees the previous record's values, then calls `body` to build the next record and returns the result.
    package func beginRecord(
        _ body: (inout Arena) throws(EvaluationError) -> (Value, Value)
    ) throws(EvaluationError) -> (Value, Value) {
        self.machine.beginRecord()
        return try body(&self.machine.workspace.arena)
    }

    package func call(_ function: FunctionIndex, _ record: Value) throws(EvaluationError) -> Value {
        try self.machine.call(function, record)
    }

    package func call(_ function: FunctionIndex, _ left: Value, _ right: Value) throws(EvaluationError) -> Value {
        try self.machine.call(function, left, right)
    }

    package func call(_ function: FunctionIndex, _ arguments: [Value]) throws(EvaluationError) -> Value {
        try self.machine.call(function, arguments)
    }
}

/// The host of a ``RecordMachine``.
struct CallbackHost: ~Copyable, RecordHost {
    let context: RecordContext
    let receive: RecordMachine.Receiver

    mutating func emit(key: Value, value: Value) throws(EvaluationError) { try self.receive(value) }
}

extension ProgramCompiler {
    /// Compiles a function that is called only for its `emit` calls, and whose return value is ignored.
    package mutating func add(emitting closure: Closure) throws(CompilationError) -> FunctionIndex {
        try self.add(closure.discardingResult)
    }
}

/// A compiled function that is applied to each record of a source, together with the settings for decoding those
/// records.
package struct SourceFunction: Sendable {
    package let decode: DecodeStep
    let whole: FunctionIndex

    /// The variant of the function that takes only the projected fields, or nil if whole records are decoded.
    let projected: FunctionIndex?
    private let use: RecordUse

    package init(_ map: MapFunction, decode: DecodeStep, with compiler: inout ProgramCompiler) throws(CompilationError)
    {
        var arena = Arena(limitBytes: 16 << 20)
        let projects = map.fields?.allSatisfy { $0.absentValue.simpleValue(in: &arena) != nil } ?? false
        self.decode = projects ? decode : DecodeStep(format: decode.format)
        self.whole = try compiler.add(emitting: map.whole.closure)
        self.projected = projects ? try compiler.add(emitting: map.closure) : nil
        self.use = RecordUse(map.whole)
    }

    /// The scanner that finds record boundaries in splits of CSV files, or nil for other formats.
    package var tableParts: TableParts? { TableParts(self.decode) }

    /// Returns the given source, wrapped in an adapter if it may hold multi-line JSON documents.
    package func recordSource(_ source: any Source) -> any Source {
        guard case .json = self.decode.format else { return source }
        return JSONDocumentSource(source, use: self.use)
    }
}

/// A decoder that splits a source's blocks into records and passes each one to a ``SourceFunction``.
///
/// ## Order of calls
///
/// Call `beginSplit`. Then call `begin` with each block, followed by `next` until it returns false. Then call
/// `endSplit`, and `next` again until it returns false.
package final class SourceRecords {
    private let function: SourceFunction
    private let owner: RecordMachine
    private var decoder: RecordDecoder

    package init(_ function: SourceFunction, machine: RecordMachine, warnings: DataWarnings?) {
        self.function = function
        self.owner = machine
        self.decoder = RecordDecoder(function.decode, warnings: warnings)
    }

    package func beginSplit(at place: SplitPlace?, sourceName: String) {
        self.decoder.setPlace(place)
        self.owner.machine.host.context.begin(
            nil,
            reader: nil,
            origin: SplitOrigin(sourceName: sourceName, place: place)
        )
    }

    /// Starts a block, which must remain unchanged until ``next()`` returns false.
    package func begin(_ block: SourceBlock, of split: Split) { self.decoder.begin(block, of: split) }

    package func endSplit() { self.decoder.endResource() }

    /// Decodes a record and calls the function, or returns false at the end of the block.
    ///
    /// After an `evaluation` or `undecodable` error, the next call continues with the next record.
    package func next() throws(EngineError) -> Bool {
        self.owner.machine.beginRecord()
        do {
            guard try self.decoder.next(in: &self.owner.machine.workspace.arena) else { return false }
        } catch let error as FatalDecodingError {
            throw .unreadable(resource: self.decoder.place.resource, reason: error.reason)
        } catch {
            throw .undecodable(reason: "\(error)", self.decoder.place)
        }
        do {
            if let projected = self.function.projected, self.decoder.hasFields {
                _ = try self.owner.machine.call(projected, self.decoder.fields)
            } else {
                _ = try self.owner.machine.call(self.function.whole, self.decoder.record)
            }
        } catch {
            throw error.code == .cancelled ? .cancelled : .evaluation(error, self.decoder.place)
        }
        return true
    }

    /// Appends the dead-letter line for the current record.
    package func appendDeadLetter(reason: String, to line: inout ByteBuffer) {
        RejectedRecord(place: self.decoder.place, bytes: self.decoder.rawBytes.array, reason: reason, range: nil)
            .append(to: &line)
    }
}

/// A formatter that writes keyless records as the lines of one output part, in the same format as a streaming job.
package final class RecordLineWriter {
    private var formatter: PairFormatter
    private var arena: Arena

    package init(format: RecordFormat, limits: MachineLimits, sink: String = "") {
        self.formatter = PairFormatter(format: format, warnings: limits.warnings, sink: sink)
        self.arena = Arena(limitBytes: limits.memoryBytes)
        self.formatter.beginPart()
    }

    package var content: SinkContent { self.formatter.content }

    /// The lines written since the last call to ``removeAll()``.
    package var bytes: Bytes { self.formatter.buffer.bytes }

    package func removeAll() { self.formatter.removeAll() }

    /// Appends the line for a record that ``ValueCodec`` has encoded.
    package func append(encoded record: Bytes) throws(EngineError) {
        self.arena.reset()
        let value: Value
        do { value = try ValueCodec.decode(record, in: &self.arena, text: .borrowed) } catch {
            throw .corrupt("cannot decode a record for the sink: \(error)")
        }
        do { try self.formatter.append(record: value) } catch { throw self.formatter.failure(error, "a record") }
    }
}
