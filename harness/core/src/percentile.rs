//! Percentiles of measurements.

/// The percentile of a sorted list by nearest rank: the smallest value that is at least as large as `percent`
/// percent of all values. So it is a value of the list. `None` if the list is empty.
pub fn percentile<T: Copy>(sorted: &[T], percent: usize) -> Option<T> {
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted.get(rank - 1).copied()
}

/// The median of values in any order. Of two values in the middle, it is the smaller one.
pub fn median<T: Copy + Ord>(mut values: Vec<T>) -> Option<T> {
    values.sort_unstable();
    percentile(&values, 50)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_a_value_of_the_list() {
        let hundred: Vec<u64> = (1..=100).collect();
        for percent in [1, 50, 95, 99, 100] {
            assert_eq!(percentile(&hundred, percent), Some(percent as u64));
        }
        assert_eq!(percentile(&hundred, 0), Some(1));
        assert_eq!(percentile(&[7], 99), Some(7));
        assert_eq!(percentile::<u64>(&[], 50), None);
    }

    #[test]
    fn the_median_of_an_even_count_is_the_smaller_middle_value() {
        assert_eq!(median(vec![40, 10, 30, 20]), Some(20));
    }
}
