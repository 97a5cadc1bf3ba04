package import Columns
package import WireFormat

extension Field {
    private static let simpleTypes: [SQLType] = [
        .null, .boolean, .integer, .bigint, .double, .text, .bytea, .json, .date, .time, .timestamp, .timestamptz,
        .interval,
    ]

    package func write(to writer: inout MessageWriter) {
        writer.write(self.name)
        writer.write(self.isNullable)
        writer.write(UInt8(Self.simpleTypes.firstIndex(of: self.type) ?? Self.simpleTypes.count))
        guard case .decimal(let precision, let scale) = self.type else { return }
        writer.write(UInt8(precision))
        writer.write(UInt8(scale))
    }

    package init(from reader: inout MessageReader) throws(MessageError) {
        let (name, isNullable, code) = (try reader.readText(), try reader.readFlag(), Int(try reader.read(UInt8.self)))
        guard code >= Self.simpleTypes.count else {
            self.init(name, Self.simpleTypes[code], isNullable: isNullable)
            return
        }
        let (precision, scale) = (Int(try reader.read(UInt8.self)), Int(try reader.read(UInt8.self)))
        guard (1...SQLType.precisionLimit).contains(precision), scale <= precision else {
            throw .invalid("a type", offset: reader.position)
        }
        self.init(name, .decimal(precision: precision, scale: scale), isNullable: isNullable)
    }
}

extension TableStatistics {
    func write(to writer: inout MessageWriter) {
        writer.write(self.rowCount)
        writer.write(self.columns) { column, writer in
            for number in [
                column.range?.lowerBound, column.range?.upperBound, column.distinctCount, column.averageBytes,
            ] {
                writer.write(number) { number, writer in writer.write(number) }
            }
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.init(rowCount: try reader.readDouble())
        self.columns = try reader.readArray { reader throws(MessageError) in
            var numbers: [Double?] = []
            for _ in 0..<4 {
                numbers.append(try reader.readOptional { reader throws(MessageError) in try reader.readDouble() })
            }
            var column = ColumnStatistics(distinctCount: numbers[2], averageBytes: numbers[3])
            if let lower = numbers[0], let upper = numbers[1], lower <= upper { column.range = lower...upper }
            return column
        }
    }
}

extension MessageReader {
    /// Reads a part of a table's description.
    mutating func described<Part>(_ read: (inout MessageReader) throws(MessageError) -> Part) throws(QueryError) -> Part
    {
        do {
            return try read(&self)
        } catch {
            let help = "check that all nodes run the same version of Weir"
            throw QueryError("damaged-description", "cannot read the description of a table: \(error)", help: help)
        }
    }
}
