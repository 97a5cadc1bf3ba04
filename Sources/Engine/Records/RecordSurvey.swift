package import ConnectorKit
package import JobPlan

/// A sampler that infers the common shape of the first records of a source.
package struct RecordSurvey: ~Copyable {
    private var decoder: RecordDecoder
    private var arena = Arena(limitBytes: 64 << 20)

    /// The shape inferred so far, or nil before the first record.
    package private(set) var shape: FieldShape?
    private var recordCount = 0

    /// The maximum number of records to sample.
    private static let recordLimit = 2_000

    /// The maximum nesting depth of maps and lists to inspect.
    private static let depthLimit = 8

    /// The maximum number of elements to inspect in each list.
    private static let elementLimit = 20

    package init(_ format: RecordFormat) {
        self.decoder = RecordDecoder(DecodeStep(format: format))
    }

    /// Samples the records of a block.
    ///
    /// Unreadable records are ignored, because the full read will report them.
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
