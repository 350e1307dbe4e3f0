//! Implements the memory of one call, which has 2³² cells and is allocated in pages.
//!
//! `PAGE_CELLS` and `NEAR_PAGES` are chosen so that a program can make the process allocate only about 14 bytes per unit of gas.
//! A copied cell (40 bytes) costs 3 gas, a scattered write (one page) costs 12, and a nested call (one table of low pages) costs
//! 9,936.

use std::collections::HashMap;

use crate::halt::ExceptionalHalt;
use crate::value::TaggedValue;

const PAGE_CELLS: usize = 4;
/// The number of pages, from address 0, that are looked up in a vector instead of a hash map. Compiled Noir programs have their
/// stack from cell 0 and their heap from about cell 2¹⁵.
const NEAR_PAGES: usize = 1 << 15;
/// The index in `CallMemory::pages` of the blank page, which is shared by all pages that were never written.
const BLANK_PAGE: u32 = 0;

/// The sparse memory of one call. A page is allocated when it is first written.
#[derive(Debug)]
pub(crate) struct CallMemory {
    pages: Vec<[TaggedValue; PAGE_CELLS]>,
    /// A lookup table for the lowest `NEAR_PAGES` pages of memory. It maps a page's number to the page's index in `pages`.
    near: Vec<u32>,
    far: HashMap<usize, u32>,
}

/// A range of memory cells specified by a program. It may extend beyond the end of memory, which is an error only when the cells
/// are read.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Span {
    pub(crate) start: u32,
    pub(crate) size: u32,
}

/// A reference to calldata or return data in the memory of the call that produced the data.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slice<'a> {
    pub(crate) memory: &'a CallMemory,
    pub(crate) span: Span,
}

impl Default for CallMemory {
    fn default() -> Self {
        Self { pages: vec![Default::default()], near: Vec::new(), far: HashMap::new() }
    }
}

impl CallMemory {
    #[inline(always)]
    pub(crate) fn get(&self, address: u32) -> &TaggedValue {
        let (page, cell) = split(address);
        let place = match self.near.get(page) {
            Some(place) => *place,
            None => self.find_far(page),
        };
        &self.pages[place as usize][cell]
    }

    #[inline(always)]
    pub(crate) fn set(&mut self, address: u32, value: TaggedValue) {
        let (page, cell) = split(address);
        self.page_mut(page)[cell] = value;
    }

    /// Reads `N` consecutive cells, and converts each with `read`.
    pub(crate) fn array<T: Copy + Default, const N: usize>(
        &self,
        start: u32,
        read: impl Fn(&TaggedValue) -> Result<T, ExceptionalHalt>,
    ) -> Result<[T; N], ExceptionalHalt> {
        let mut items = [T::default(); N];
        for (item, offset) in items.iter_mut().zip(0..) {
            *item = read(self.get(start.checked_add(offset).ok_or(ExceptionalHalt::Range)?))?;
        }
        Ok(items)
    }

    /// Writes `values` to consecutive cells from `start`.
    pub(crate) fn write(
        &mut self,
        start: u32,
        values: impl IntoIterator<Item = TaggedValue, IntoIter: ExactSizeIterator>,
    ) -> Result<(), ExceptionalHalt> {
        let mut values = values.into_iter();
        Span { start, size: values.len().try_into().map_err(|_| ExceptionalHalt::Range)? }.check()?;
        let (mut page, mut first) = split(start);
        while values.len() > 0 {
            for (cell, value) in self.page_mut(page)[first..].iter_mut().zip(&mut values) {
                *cell = value;
            }
            (page, first) = (page + 1, 0);
        }
        Ok(())
    }

    /// Copies the range `part` of `source` to the address `to`, as field elements. Cells beyond the end of `source` are copied as
    /// zeros.
    pub(crate) fn copy(&mut self, to: u32, source: Slice<'_>, part: Span) -> Result<(), ExceptionalHalt> {
        let end = part.start.saturating_add(part.size).min(source.span.size);
        // The source must be within memory from its start to the end of the copied range, even if that range is empty.
        Span { size: end, ..source.span }.check()?;
        let cell = |index: u32| match part.start.saturating_add(index) {
            offset if offset < end => TaggedValue::field(source.memory.get(source.span.start + offset).number),
            _ => TaggedValue::default(),
        };
        self.write(to, (0..part.size).map(cell))
    }

    #[inline(always)]
    fn page_mut(&mut self, page: usize) -> &mut [TaggedValue; PAGE_CELLS] {
        let place = match self.near.get(page) {
            Some(&place) if place != BLANK_PAGE => place,
            _ => self.find_or_add(page),
        };
        &mut self.pages[place as usize]
    }

    #[cold]
    fn find_far(&self, page: usize) -> u32 {
        self.far.get(&page).copied().unwrap_or(BLANK_PAGE)
    }

    #[cold]
    fn find_or_add(&mut self, page: usize) -> u32 {
        let place = if page < NEAR_PAGES {
            self.near.resize(self.near.len().max((page + 1).next_power_of_two()), BLANK_PAGE);
            &mut self.near[page]
        } else {
            self.far.entry(page).or_insert(BLANK_PAGE)
        };
        if *place == BLANK_PAGE {
            *place = self.pages.len().try_into().expect("there are fewer pages than addresses");
            self.pages.push(Default::default());
        }
        *place
    }
}

impl Span {
    /// Checks that the whole range is within memory.
    pub(crate) fn check(self) -> Result<(), ExceptionalHalt> {
        self.start.checked_add(self.size.saturating_sub(1)).map(drop).ok_or(ExceptionalHalt::Range)
    }

    /// Returns the addresses in the range, wrapping around to 0 at the end of memory.
    pub(crate) fn addresses(self) -> impl Iterator<Item = u32> {
        (0..self.size).map(move |offset| self.start.wrapping_add(offset))
    }
}

#[inline(always)]
const fn split(address: u32) -> (usize, usize) {
    (address as usize / PAGE_CELLS, address as usize % PAGE_CELLS)
}
