internal import ConnectorKit
internal import FluentSyntax

/// The JSON line that `alert` writes, which has the same format in every stage.
enum AlertLine {
    /// Appends one JSON line with the fields `time` and `job`, any fields from `subject`, and `arguments`.
    ///
    /// - Parameters:
    ///   - arguments: The arguments of the `alert` call.
    ///   - time: The value of the `time` field, in milliseconds since 1970.
    ///   - job: The name of the job.
    ///   - timestamp: The event time of the record that is passed to the sink.
    ///   - range: The source location of the call.
    ///   - block: The destination of the line. Nothing is appended if an error occurs.
    ///   - subject: A closure that appends further fields, each preceded by a comma.
    /// - Throws: An error if a value cannot be written as JSON.
    static func append(
        _ arguments: [Value],
        time: Int64,
        job: String,
        timestamp: Int64,
        at range: SourceRange,
        to block: OutputBlock,
        subject: (inout ByteBuffer) throws(ValueWalkError) -> Void
    ) throws(EvaluationError) {
        var line = ByteBuffer()
        line.append("{\"time\":")
        NumberText.append(time, to: &line)
        line.append(",\"job\":")
        line.append(json: job)
        do {
            try subject(&line)
            line.append(",\"arguments\":[")
            for (index, argument) in arguments.enumerated() {
                if index > 0 { line.append(UInt8(ascii: ",")) }
                var json = ValueJSON()
                try json.append(argument, to: &line)
            }
        } catch {
            throw EvaluationError(error.code(operation: "alert", expected: "values that can be written"), at: range)
        }
        line.append("]}\n")
        let bytes = line.bytes
        unsafe block.append(
            key: nil,
            value: UnsafeRawBufferPointer(start: bytes.start, count: bytes.count),
            timestamp: timestamp
        )
    }
}
