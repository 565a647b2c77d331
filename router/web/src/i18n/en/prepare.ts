/** English strings for preparing a show. */
export const prepare = {
  'prepare.title': 'Prepare',
  'prepare.openStudio': 'Open live studio',
  'prepare.unscheduled': 'No start time, so it isn’t on the home page yet',
  'prepare.category': 'Category',
  'prepare.noCategory': 'None',
  'prepare.coverText': 'Shoppers see it on the home page and in shared links. A portrait photo works best.',
  'prepare.setup': 'Shipping and payment',
  'prepare.importFile': 'Import CSV or Excel',
  'prepare.fromPhotos': 'One lot per photo',
  'prepare.template': 'Spreadsheet template',
  'prepare.uploading.one': 'Uploading {n} photo. Keep this tab open.',
  'prepare.uploading.other': 'Uploading {n} photos. Keep this tab open.',
  'prepare.quantity': 'Quantity',
  'prepare.quantityHint': 'Each one runs as its own lot: #1, #2 and so on.',
  'prepare.quantityError': 'Enter 1 to 100. The title must also leave space for the number.',
  'prepare.addAnother': 'Save and add another',
  'prepare.added': 'Added “{title}”',
  'prepare.addedEarlier.one':
    '“{title}” was already added, without your latest changes. Edit it in the queue, or submit again to add another lot.',
  'prepare.addedEarlier.other':
    '{n} lots of “{title}” were already added, without your latest changes. Edit them in the queue, or submit again to add more.',
  'prepare.duplicate': 'Duplicate',
  'prepare.preBidsNote': 'Changing the title, description, photos or currency discards any pre-bids.',

  'import.template':
    'Lot number,Title,Starting bid,Quantity,Description,Bid increment,Reserve price,Buy now price,Duration (seconds),Photos',
  'import.undo': 'Undo import',
  'import.undoTitle.one': 'Delete {n} imported lot?',
  'import.undoTitle.other': 'Delete {n} imported lots?',
  'import.undoText':
    'Their photos and any edits since the import are deleted too. This can’t be undone. A lot whose photos a duplicate uses stays in your drafts.',
  'import.undoPreBids.one': '{n} pre-bid will be discarded, and its bidder notified.',
  'import.undoPreBids.other': '{n} pre-bids will be discarded, and their bidders notified.',
  'import.undone.one': '{n} lot removed',
  'import.undone.other': '{n} lots removed',
  'import.done.one': '{n} lot added',
  'import.done.other': '{n} lots added',
};
