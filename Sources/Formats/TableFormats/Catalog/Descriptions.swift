package import Columns
package import WireFormat

extension Field {
    package func write(to writer: inout MessageWriter) {
        writer.write(self.name)
        writer.write(self.isNullable)
        self.type.write(to: &writer)
        writer.write(self.nested) { nested, writer in nested.write(to: &writer) }
    }

    package init(from reader: inout MessageReader) throws(MessageError) {
        let (name, isNullable, type) = (try reader.readText(), try reader.readFlag(), try SQLType(from: &reader))
        let nested = try reader.readOptional { reader throws(MessageError) in try NestedType(from: &reader, depth: 0) }
        self.init(name, type, isNullable: isNullable, nested: nested)
    }
}

extension SQLType {
    private static let simpleTypes: [SQLType] = [
        .null, .boolean, .integer, .bigint, .double, .text, .bytea, .json, .date, .time, .timestamp, .timestamptz,
        .interval,
    ]

    private enum NestedTag: UInt8 {
        case list = 64
        case structure
        case map
    }

    fileprivate func write(to writer: inout MessageWriter) {
        if self.isNested {
            writer.write((self.isList ? NestedTag.list : self.isMap ? .map : .structure).rawValue)
            guard let members = self.members else {
                for child in self.children { child.write(to: &writer) }
                return
            }
            return writer.write(members) { member, writer in
                writer.write(member.name)
                member.type.write(to: &writer)
            }
        }
        writer.write(UInt8(Self.simpleTypes.firstIndex(of: self) ?? Self.simpleTypes.count))
        guard case .decimal(let precision, let scale) = self else { return }
        writer.write(UInt8(precision))
        writer.write(UInt8(scale))
    }

    fileprivate init(from reader: inout MessageReader, depth: Int = 0) throws(MessageError) {
        let code = Int(try reader.read(UInt8.self))
        if let tag = NestedTag(rawValue: UInt8(code)) {
            guard depth < Self.depthLimit else { throw .invalid("a nested type", offset: reader.position) }
            func child(_ reader: inout MessageReader) throws(MessageError) -> SQLType {
                try SQLType(from: &reader, depth: depth + 1)
            }
            func member(_ reader: inout MessageReader) throws(MessageError) -> Member {
                Member(try reader.readText(), try child(&reader))
            }
            switch tag {
            case .list: self = .list(try child(&reader))
            case .structure: self = .structure(try reader.readArray(member))
            case .map: self = .map(key: try child(&reader), value: try child(&reader))
            }
            return
        }
        guard code >= Self.simpleTypes.count else {
            self = Self.simpleTypes[code]
            return
        }
        let (precision, scale) = (Int(try reader.read(UInt8.self)), Int(try reader.read(UInt8.self)))
        guard (1...SQLType.precisionLimit).contains(precision), scale <= precision else {
            throw .invalid("a type", offset: reader.position)
        }
        self = .decimal(precision: precision, scale: scale)
    }
}

extension NestedType {
    private enum Tag: UInt8 {
        case leaf
        case structure
        case list
        case map
    }

    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.isInferred)
        switch self.shape {
        case .leaf(let type):
            writer.write(Tag.leaf.rawValue)
            type.write(to: &writer)
        case .structure(let members):
            writer.write(Tag.structure.rawValue)
            writer.write(members) { member, writer in
                writer.write(member.name)
                member.type.write(to: &writer)
            }
        case .list(let element):
            writer.write(Tag.list.rawValue)
            element.write(to: &writer)
        case .map(let value):
            writer.write(Tag.map.rawValue)
            value.write(to: &writer)
        }
    }

    fileprivate init(from reader: inout MessageReader, depth: Int) throws(MessageError) {
        let isInferred = try reader.readFlag()
        guard depth <= Self.depthLimit, let tag = Tag(rawValue: try reader.read(UInt8.self)) else {
            throw .invalid("a nested type", offset: reader.position)
        }
        let shape: Shape
        switch tag {
        case .leaf: shape = .leaf(try SQLType(from: &reader))
        case .list: shape = .list(try NestedType(from: &reader, depth: depth + 1))
        case .map: shape = .map(try NestedType(from: &reader, depth: depth + 1))
        case .structure:
            let members = try reader.readArray { reader throws(MessageError) in
                Member(try reader.readText(), try NestedType(from: &reader, depth: depth + 1))
            }
            shape = .structure(members)
        }
        self.init(shape, isInferred: isInferred)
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
    /// Decodes part of a serialised table description.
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

extension [Field] {
    package func writeNarrowTypes(to writer: inout MessageWriter) {
        for field in self { writer.write(field.narrow.map(\.rawValue)) }
    }

    /// Writes the rules of the fields that have any.
    package func writeTextRules(to writer: inout MessageWriter) {
        for (index, field) in self.enumerated() where field.textRules != .unknown {
            writer.write(Int64(index))
            guard case .labels(let labels) = field.textRules else {
                writer.write(UInt8(field.textRules == .caseless ? 1 : 2))
                continue
            }
            writer.write(UInt8(0))
            writer.write(labels) { label, writer in writer.write(label) }
        }
    }

    /// Reads such rules up to the end of a message.
    package mutating func readTextRules(from reader: inout MessageReader) throws(MessageError) {
        while reader.count > 0 {
            let (index, tag) = (Int(clamping: try reader.read(Int64.self)), try reader.read(UInt8.self))
            let labels: [String] =
                tag == 0 ? try reader.readArray { reader throws(MessageError) in try reader.readText() } : []
            guard self.indices.contains(index) else { continue }
            self[index].textRules = tag == 0 ? .labels(labels) : tag == 1 ? .caseless : .canonical
        }
    }

    /// Reads the narrow types of these fields, which earlier versions do not send.
    package mutating func readNarrowTypes(from reader: inout MessageReader) throws(MessageError) {
        for index in self.indices where reader.count > 0 {
            self[index].narrow = try reader.readBytes().map { NarrowType(rawValue: $0) ?? .wide }
        }
    }
}
