internal import MarbleArrow

extension ArrowType {
    /// The fields of a nested type; those of a map are its key and its value.
    var valueFields: [ArrowField] {
        if case .map(let entries, _) = self { entries.type.children } else { children }
    }
}

extension [ArrowField] {
    /// The field with this name, or else the only one whose name differs from it in case.
    func position(matching name: String) -> Int? {
        if let position = firstIndex(where: { $0.name == name }) { return position }
        let folded = name.lowercased()
        let positions = indices.filter { self[$0].name.lowercased() == folded }
        return positions.count == 1 ? positions[0] : nil
    }
}
