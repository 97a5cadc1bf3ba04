import Columns

@testable import Parquet

/// A file with one leaf and one page, for forms that current libraries do not write.
struct CraftedFile {
    struct Element {
        var name = "c"
        var repetition = SchemaElement.Repetition.required
        var convertedType: Int?
        var precision: Int?
        var scale: Int?
    }

    /// The elements from the top-level column down to the leaf.
    var path = [Element()]
    var type = PhysicalType.int32
    var rowCount = 1
    var entryCount: Int?
    var body: [UInt8] = [7, 0, 0, 0]
    var uncompressedBytes: Int?
    var encoding = Encoding.plain
    var levelEncoding = Encoding.rle
    var codec = 0
    var hasColumnOrder = true
    var createdBy = ""
    var statistics: (inout ThriftWriter) -> Void = { _ in }

    /// Returns levels as runs of one value each, after their length.
    static func levels(_ levels: [UInt8]) -> [UInt8] { self.prefixed([levels.flatMap { [2, $0] }]) }
    static func prefixed(_ values: [[UInt8]]) -> [UInt8] { values.flatMap { [UInt8($0.count), 0, 0, 0] + $0 } }

    var bytes: [UInt8] {
        var header = ThriftWriter()
        header.structure { header in
            header.int32(1, 0)
            header.int32(2, self.uncompressedBytes ?? self.body.count)
            header.int32(3, self.body.count)
            header.structure(5) { page in
                page.int32(1, self.entryCount ?? self.rowCount)
                page.int32(2, self.encoding.rawValue)
                page.int32(3, self.levelEncoding.rawValue)
                page.int32(4, self.levelEncoding.rawValue)
            }
        }
        let page = header.output.bytes.array + self.body
        var footer = ThriftWriter()
        footer.structure { self.describe(pageBytes: page.count, to: &$0) }
        var tail = footer.output
        tail.append(UInt64(tail.count), count: 4)
        return withExtendedLifetime(tail) { FooterBytes.magic + page + tail.bytes.array + FooterBytes.magic }
    }

    private func describe(pageBytes: Int, to footer: inout ThriftWriter) {
        footer.list(2, of: .structure, count: self.path.count + 1)
        for (index, element) in ([Element()] + self.path).enumerated() {
            footer.structure { fields in
                if index == self.path.count { fields.int32(1, self.type.rawValue) }
                fields.int32(3, element.repetition.rawValue)
                fields.binary(4, Array(element.name.utf8))
                if index < self.path.count { fields.int32(5, 1) }
                if let type = element.convertedType { fields.int32(6, type) }
                if let scale = element.scale { fields.int32(7, scale) }
                if let precision = element.precision { fields.int32(8, precision) }
            }
        }
        footer.list(4, of: .structure, count: 1)
        footer.structure { group in
            group.list(1, of: .structure, count: 1)
            group.structure { chunk in
                chunk.structure(3) { metadata in
                    metadata.int32(1, self.type.rawValue)
                    metadata.int32(4, self.codec)
                    metadata.int64(5, self.entryCount ?? self.rowCount)
                    metadata.int64(7, pageBytes)
                    metadata.int64(9, 4)
                    metadata.structure(12, self.statistics)
                }
            }
            group.int64(3, self.rowCount)
        }
        if !self.createdBy.isEmpty { footer.binary(6, Array(self.createdBy.utf8)) }
        guard self.hasColumnOrder else { return }
        footer.list(7, of: .structure, count: 1)
        footer.structure { $0.structure(1) }
    }
}
