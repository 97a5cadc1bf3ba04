package import ConnectorKit
package import JobPlan

/// Finds out what the first records of a source have in common.
package struct RecordSurvey: ~Copyable {
    private var decoder: RecordDecoder
    private var arena = Arena(limitBytes: 64 << 20)

    /// Nil before the first record.
    package private(set) var shape: FieldShape?
    private var recordCount = 0

    /// Records that are looked at.
    private static let recordLimit = 2_000

    /// Levels of maps and lists in each other that are looked at.
    private static let depthLimit = 8

    /// Elements of a list that are looked at.
    private static let elementLimit = 20

    package init(_ format: RecordFormat) {
        self.decoder = RecordDecoder(DecodeStep(format: format))
    }

    /// Looks at the records of a block; those that can't be read are left to whoever reads them all.
    package mutating func add(_ block: SourceBlock, of split: Split, place: SplitPlace?) {
        self.decoder.setPlace(place)
        self.decoder.begin(block, of: split)
        while self.recordCount < Self.recordLimit {
            self.arena.reset()
            do {
                guard try self.decoder.next(in: &self.arena) else { return }
            } catch is FatalDecodingError {
                return
            } catch {
                self.recordCount += 1
                continue
            }
            let found = Self.shape(of: self.decoder.record, depth: 0)
            self.shape = self.shape?.merged(with: found) ?? found
            self.recordCount += 1
        }
    }

    private static func shape(of value: Value, depth: Int) -> FieldShape {
        guard depth < Self.depthLimit else { return .unknown }
        switch value.tag {
        case .nil: return .missing
        case .string: return .text
        case .integer, .longInteger, .float: return .number
        case .list:
            var shape = FieldShape.missing
            for index in 0..<min(value.count, Self.elementLimit) {
                shape = shape.merged(with: self.shape(of: value.elements[index], depth: depth + 1))
            }
            return .elements(shape)
        case .map:
            var fields: [String: FieldShape] = [:]
            for index in 0..<value.count {
                let field = self.shape(of: value.pairs[2 * index + 1], depth: depth + 1)
                fields[value.pairs[2 * index].text.string] = field
            }
            return .fields(fields)
        case .boolean, .symbol, .keyword, .set, .function, .regex, .builtin, .stream, .handle: return .unknown
        }
    }
}
