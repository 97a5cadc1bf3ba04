internal import JobsCore

extension ManifestSection {
    private static let amongStages: [Self] = [.ledger, .layouts, .view, .discarded, .forgotten, .aggregates]
    private static let amongCounts: [Self] = [.warnings, .recordCheck, .outputEnds]

    var hasOldEncoding: Bool { Self.amongStages.contains(self) || Self.amongCounts.contains(self) }

    fileprivate func stage(of row: [String]) -> (name: String, value: Int64)? {
        switch self {
        case .ledger: (row[0], 0)
        case .layouts: ((["(layout)"] + row).joined(separator: "\t"), Int64(row[1]) ?? 0)
        case .aggregates: ((["(aggregate)"] + row).joined(separator: "\t"), Int64(row[1]) ?? 0)
        case .view: (row[0], Int64(row[1]) ?? 0)
        case .discarded: ("(finished)", .max)
        case .forgotten: ("(forgotten)", 0)
        default: nil
        }
    }

    fileprivate static func row(ofStage name: String, _ value: Int64) -> (Self, [String])? {
        if BatchLedger.isLine(name) { return (.ledger, [name]) }
        if name.hasPrefix("(view)") { return (.view, [name, String(value)]) }
        let parts = name.split(separator: "\t", maxSplits: 3, omittingEmptySubsequences: false).map(String.init)
        return switch parts[0] {
        case "(layout)": (.layouts, Array(parts.dropFirst()))
        case "(aggregate)": (.aggregates, Array(parts.dropFirst()))
        case "(finished)": (.discarded, [])
        case "(forgotten)": (.forgotten, [])
        default: nil
        }
    }
}

/// The encodings of 0.5.0 and earlier, which reject sections but ignore unknown stages and unknown rows of counts.
extension CheckpointManifest {
    private static let endsPrefix = "ends of "

    /// The `stage` entries of the text, which a worker of 0.5.0 also expects when it starts.
    package var storedStages: [String: Int64] {
        var stages = self.stageWatermarks
        for (section, rows) in self.sections where !self.usesSections {
            for (name, value) in rows.compactMap(section.stage) { stages[name] = value }
        }
        return stages
    }

    /// Returns ``stageWatermarks`` for a chain, whose common watermark is implied only if the text lists no stage at all.
    package func watermarks(ofChain ports: [String]) -> [String: Int64] {
        guard self.storedStages.count > self.stageWatermarks.count else { return self.stageWatermarks }
        return self.stageWatermarks.merging(ports.map { ($0, self.watermark) }) { known, _ in known }
    }

    mutating func takeStage(_ name: String, _ value: Int64) {
        // The digest of a checkpoint requires that each entry is written back unchanged.
        if let (section, row) = ManifestSection.row(ofStage: name, value), section.accepts(row),
            let stage = section.stage(of: row), stage == (name, value)
        {
            self.sections[section, default: []].append(row)
        } else {
            self.stageWatermarks[name] = value
        }
    }

    /// The table in the file of counts.
    var storedCounts: [String: [String: UInt64]]? {
        guard !self.usesSections, var table = self.counts else { return self.counts }
        for (index, row) in self[.warnings].enumerated() { table["warnings", default: [:]][row[0]] = UInt64(index) }
        table["checked"] = self.recordCheck.map { ["program": $0.program, "fields": $0.hasSeenFields ? 1 : 0] }
        for row in self[.outputEnds] {
            let partition = table[Self.endsPrefix + row[0]]?.count ?? 0
            table[Self.endsPrefix + row[0], default: [:]][String(partition)] = UInt64(row[1])
        }
        return table
    }

    mutating func takeCounts(_ table: [String: [String: UInt64]]?) {
        self.counts = table
        for (name, row) in (table ?? [:]).sorted(by: { $0.key < $1.key }) where !self.usesSections {
            if name == "warnings" {
                self[.warnings] = row.sorted { $0.value < $1.value }.map { [$0.key] }
            } else if name == "checked" {
                self.recordCheck = row["program"].map { ($0, row["fields"] == 1) }
            } else if name.hasPrefix(Self.endsPrefix) {
                let ends = (0..<row.count).map { Int64(clamping: row[String($0)] ?? 0) }
                self[endsOf: String(name.dropFirst(Self.endsPrefix.count))] = ends
            } else {
                continue
            }
            self.counts?[name] = nil
        }
    }
}
