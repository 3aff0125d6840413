//! One mutation beside those of libFuzzer: a small number becomes a huge one. In bincode that puts
//! nine bytes in the place of one, which inserting or overwriting alone cannot do.

const HUGE: [u64; 6] = [u64::MAX, u64::MAX - 1, 1 << 63, (1 << 48) - 1, 1 << 40, (1 << 32) - 1];

/// For one throw in eight, changes the `length` bytes at the start of `room`: the new length.
pub fn widen(room: &mut [u8], length: usize, dice: u32) -> Option<usize> {
    let dice = usize::try_from(dice).ok().filter(|dice| dice.is_multiple_of(8))? / 8;
    let at = (dice / HUGE.len()).checked_rem(length)?;
    let number =
        bincode::encode_to_vec(HUGE[dice % HUGE.len()], bincode::config::standard()).ok()?;
    let room = room.get_mut(..length + number.len() - 1)?;
    room.copy_within(at + 1..length, at + number.len());
    room[at..at + number.len()].copy_from_slice(&number);
    Some(room.len())
}
