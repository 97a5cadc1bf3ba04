/// A reader that finds its input by scanning periodically, and does not know the end of a split before it reaches it.
package protocol ScanningReader: StreamReader {
    /// The milliseconds since the start of the last scan whose records have all been polled, or nil if there is none.
    var completedScanAge: Int64? { get }
}
