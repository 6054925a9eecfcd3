extension ArrowArray {
    /// Whether the numbers of nulls, here and in all children, are those of the bitmaps. `ArrowValidation.structure`
    /// takes them as a message's metadata gives them.
    package var hasTrueNullCounts: Bool {
        if nullCount > 0, layout.hasValidity,
            ArrowBitmap.setBitCount(validityBase, offset: offset, count: length)
                != length - nullCount
        {
            return false
        }
        return children.allSatisfy(\.hasTrueNullCounts)
    }
}
