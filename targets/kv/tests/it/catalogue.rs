//! The catalogue of planted bugs.

use duress_kv::bugs::Bug;

#[test]
fn the_catalogue_is_in_the_order_of_the_bugs() {
    for (index, bug) in Bug::ALL.iter().enumerate() {
        assert_eq!(*bug as usize, index);
        assert_eq!(Bug::from_name(bug.name()), Some(*bug));
        // Postcard encodes a unit variant as its index, so this checks that every variant has an entry.
        assert_eq!(postcard::from_bytes::<Bug>(&[index as u8]).ok(), Some(*bug));
        // The name is that of the variant.
        let kebab: String = format!("{bug:?}")
            .chars()
            .flat_map(|c| [c.is_uppercase().then_some('-'), Some(c.to_ascii_lowercase())])
            .flatten()
            .skip(1)
            .collect();
        assert_eq!(bug.name(), kebab);
        assert!(!bug.modes().is_empty());
        assert!(bug.needs().options.iter().all(|(mode, ..)| bug.modes().contains(mode)));
    }
    assert!(postcard::from_bytes::<Bug>(&[Bug::ALL.len() as u8]).is_err());
    assert_eq!(Bug::from_name("no-such-bug"), None);
}
