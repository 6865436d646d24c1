//! A map by task id that remembers where it found its entries, because each task is looked up about a hundred times.

use crate::id::TaskId;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::cell::Cell;
use core::ops::{Index, RangeBounds};

/// A map in the order of the ids.
#[derive(Clone, Debug)]
pub(crate) struct SortedTable<T> {
    places: BTreeMap<TaskId, usize>,
    /// The entries without gaps, in no order. Boxed, because they are large and would be moved whenever others come and
    /// go.
    rows: Vec<Box<(TaskId, T)>>,
    /// By the last bytes of an id, which are a hash: the position of the last entry found that ends so. Only a guess, so
    /// ids that end alike cost no more than a search. Its length is a power of two.
    hints: Vec<Cell<u32>>,
}

impl<T> Default for SortedTable<T> {
    fn default() -> Self {
        Self { places: BTreeMap::new(), rows: Vec::new(), hints: vec![Cell::new(0)] }
    }
}

impl<T> SortedTable<T> {
    fn hint(&self, task: &TaskId) -> &Cell<u32> {
        &self.hints[u128::from_be_bytes(task.0) as usize & (self.hints.len() - 1)]
    }

    #[inline]
    fn place(&self, task: &TaskId) -> Option<usize> {
        let guess = self.hint(task).get() as usize;
        if self.rows.get(guess).is_some_and(|row| row.0 == *task) { Some(guess) } else { self.search(task) }
    }

    #[inline(never)]
    fn search(&self, task: &TaskId) -> Option<usize> {
        let place = *self.places.get(task)?;
        self.hint(task).set(place as u32);
        Some(place)
    }

    /// Keeps about four hints for each row that there is room for.
    fn resize_hints(&mut self) {
        let length = (4 * self.rows.capacity()).next_power_of_two();
        if length != self.hints.len() {
            self.hints = vec![Cell::new(0); length];
            self.places.iter().for_each(|(task, place)| self.hint(task).set(*place as u32));
        }
    }

    pub(crate) fn get(&self, task: &TaskId) -> Option<&T> {
        self.place(task).map(|place| &self.rows[place].1)
    }

    pub(crate) fn get_mut(&mut self, task: &TaskId) -> Option<&mut T> {
        self.place(task).map(|place| &mut self.rows[place].1)
    }

    pub(crate) fn contains_key(&self, task: &TaskId) -> bool {
        self.place(task).is_some()
    }

    /// Inserts a value, replacing an earlier one.
    pub(crate) fn insert(&mut self, task: TaskId, value: T) {
        match self.get_mut(&task) {
            Some(old) => *old = value,
            None => self.add(task, || value),
        }
    }

    /// Inserts a value unless there is one.
    pub(crate) fn add(&mut self, task: TaskId, value: impl FnOnce() -> T) {
        let next = self.rows.len();
        if *self.places.entry(task).or_insert(next) == next {
            self.hint(&task).set(next as u32);
            self.rows.push(Box::new((task, value())));
            self.resize_hints();
        }
    }

    /// Removes a value; returns whether there was one.
    pub(crate) fn remove(&mut self, task: &TaskId) -> bool {
        let Some(place) = self.places.remove(task) else { return false };
        self.rows.swap_remove(place);
        if let Some(moved) = self.rows.get(place) {
            self.places.insert(moved.0, place);
        }
        if self.rows.len() < self.rows.capacity() / 4 {
            self.rows.shrink_to(2 * self.rows.len());
            self.resize_hints();
        }
        true
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn keys(&self) -> impl DoubleEndedIterator<Item = &TaskId> {
        self.places.keys()
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&TaskId, &T)> {
        self.range(..)
    }

    pub(crate) fn range(&self, range: impl RangeBounds<TaskId>) -> impl DoubleEndedIterator<Item = (&TaskId, &T)> {
        self.places.range(range).map(|(task, place)| (task, &self.rows[*place].1))
    }

    /// All values, in no order.
    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.rows.iter().map(|row| &row.1)
    }

    /// All entries in no order: nothing may depend on which comes first.
    pub(crate) fn all_mut(&mut self) -> impl Iterator<Item = (TaskId, &mut T)> {
        self.rows.iter_mut().map(|row| (row.0, &mut row.1))
    }
}

impl<T> Index<&TaskId> for SortedTable<T> {
    type Output = T;

    /// Panics if the task is missing, as a map does.
    fn index(&self, task: &TaskId) -> &T {
        self.get(task).expect("a task of the table")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::SeededRng;

    #[test]
    fn it_does_what_a_map_does() {
        let (mut rng, mut table, mut map) = (SeededRng::new([7; 32]), SortedTable::default(), BTreeMap::new());
        for step in 0..20_000_u32 {
            let task = TaskId([(rng.next() % 97) as u8; 16]);
            // Grows for a while, then shrinks, and so on.
            if rng.next() % 4 < if step % 4_000 < 2_000 { 3 } else { 1 } {
                table.insert(task, step);
                map.insert(task, step);
            } else {
                assert_eq!(table.remove(&task), map.remove(&task).is_some());
            }
            let other = TaskId([(rng.next() % 97) as u8; 16]);
            for task in [task, other, task] {
                assert_eq!(table.get(&task), map.get(&task));
                assert_eq!(table.get_mut(&task), map.get_mut(&task));
                assert_eq!(table.contains_key(&task), map.contains_key(&task));
            }
            assert_eq!(table.len(), map.len());
            if step % 100 == 0 {
                assert!(table.iter().eq(&map) && table.iter().rev().eq(map.iter().rev()));
                assert!(table.range(task..).eq(map.range(task..)) && table.keys().eq(map.keys()));
                table.all_mut().for_each(|(task, value)| assert_eq!(Some(value), map.get_mut(&task)));
            }
        }
        assert!(table.rows.capacity() < 400 && table.hints.len() <= 2_048);
    }
}
